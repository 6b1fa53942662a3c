exports.handler = async (event) => (event.rawPath === '/return' ? JSON.parse(event.body) : event);
