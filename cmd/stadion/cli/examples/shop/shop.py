"""A stand-in for your image. The argument selects web, worker, migrate or report."""
import http.server
import os
import pathlib
import sys
import time
import xmlrpc.client


def query(sql):
    return xmlrpc.client.ServerProxy("http://" + os.environ["DATABASE"]).query(sql)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.respond(f"{pathlib.Path('web.conf').read_text().strip()}, version {os.environ['TAG']}")

    def do_POST(self):
        query("INSERT INTO orders DEFAULT VALUES")
        self.respond("Thank you for your order")

    def respond(self, line):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(line.encode() + b"\n")


def web():
    http.server.ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT0"])), Handler).serve_forever()


def worker():
    while True:
        query("UPDATE orders SET shipped = 1 WHERE NOT shipped")
        time.sleep(1)


def migrate():
    query("CREATE TABLE IF NOT EXISTS orders (shipped DEFAULT 0)")
    print("The schema is up to date")


def report():
    print("Shipped orders:", query("SELECT count(*) FROM orders WHERE shipped")[0][0])


{"web": web, "worker": worker, "migrate": migrate, "report": report}[sys.argv[1]]()
