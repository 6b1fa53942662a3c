// A server as people write it without any framework.
const { text } = require('node:stream/consumers');

process.on('SIGTERM', () => setTimeout(() => process.exit(console.log('the server has cleaned up')), 100));
console.log(`pid ${process.pid}`);
require('node:http')
  .createServer(async (request, response) => {
    const body = await text(request);
    if (request.url === '/exit') process.exit(3);
    const cookie = decodeURIComponent(request.url.split('/cookies?')[1] ?? 'b=2');
    response.writeHead(request.url === '/fail' ? 502 : 200, { 'content-type': 'application/json', 'set-cookie': ['a=1', cookie] });
    if (request.url === '/endless') setInterval(() => response.write('tick\n'), 20);
    else response.end(JSON.stringify([request.method, request.url, body, request.headers.host]));
  })
  .listen(process.env.FIXED || process.env.PORT, process.env.HOST);
