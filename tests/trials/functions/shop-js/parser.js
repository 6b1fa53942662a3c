const http = require('node:http');

const { BANK, KEY } = process.env;

function post(url, data) {
  return new Promise((resolve, reject) => {
    const request = http.request(url, { method: 'POST' }, async (answer) => {
      resolve(JSON.parse(Buffer.concat(await answer.toArray())));
    });
    request.on('error', reject).end(JSON.stringify(data));
  });
}

exports.handler = async ({ order, items, currency = 'EUR', customer }) => {
  const { rate } = await (await fetch(`${BANK}/rate?to=${currency}&key=${KEY}`)).json();
  const amount = Math.round(items.reduce((sum, { price, count }) => sum + price * count, 0) * rate * 100) / 100;
  const { receipt } = await post(`${BANK}/charges`, { order, amount });
  return { order, receipt, thanks: `Thank you, ${customer.name}` };
};
