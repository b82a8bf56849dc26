# The programs of the shop in shop_test.go. Usage: python3 -c "$PROGRAM" ROLE [PORT]
import http.client, http.server, os, signal, socketserver, sys

ENGINE = "kubernetes" if "KUBERNETES_SERVICE_HOST" in os.environ else "mesos"
ROWS = "/data/rows"


def call(variable, method="GET", path="/"):
    connection = http.client.HTTPConnection(os.environ[variable], timeout=20)
    try:
        connection.request(method, path)
        response = connection.getresponse()
        body = response.read().decode()
    except Exception as error:
        raise RuntimeError("%s: %r" % (variable, error))
    finally:
        connection.close()
    if response.status != 200:
        raise RuntimeError("%s: %d %s" % (variable, response.status, body))
    return body


def web(method, path):
    if path == "/":
        return " ".join(["web@" + ENGINE, call("API_NAME"), call("API_VIP"), call("CACHE")])
    return call("API_VIP", method, path)


def api(method, path):
    return "api@" + ENGINE if path == "/" else call("DB", method, path)


def cache(method, path):
    return "cache@" + ENGINE


def db(method, path):
    with open(ROWS, "a+") as rows:
        if method == "POST":
            rows.write(path.split("/")[-1] + "\n")
        rows.seek(0)
        return rows.read() if method == "GET" and path == "/rows" else "db@" + ENGINE


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, body = 200, globals()[sys.argv[1]](self.command, self.path)
        except Exception as error:
            status, body = 500, "%s@%s: %s" % (sys.argv[1], ENGINE, error)
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())

    do_POST = do_GET

    def log_message(self, *args):
        pass


signal.signal(signal.SIGTERM, lambda *args: os._exit(0))  # running requests are dropped
if sys.argv[1] == "report":
    call("API_VIP", "POST", "/rows/report@" + ENGINE + ":" + os.environ["TOKEN"])
else:
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", int(sys.argv[2])), Handler).serve_forever()
