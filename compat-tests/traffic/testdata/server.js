// A server that responds like the package testapp.
const { FAULT, HOST, PORT0, VERSION } = process.env;
let pool = FAULT === "leaks" ? 10 : Infinity;

require("http").createServer((request, response) => {
  if (request.url !== "/health" && pool-- <= 0) {
    return;
  }

  response.setHeader("App-Version", VERSION);
  response.write(`${VERSION} ${HOST} `);
  request.pipe(response);
}).listen(PORT0, HOST);
