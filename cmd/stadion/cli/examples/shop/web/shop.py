"""The web app. It keeps orders in Postgres and counts visits in Redis."""
import os
import pathlib

import psycopg2
import redis


def read_secret(name):
    return pathlib.Path("/run/secrets", name).read_text().rstrip("\n")


def connect():
    connection = psycopg2.connect(host=os.environ["DB_HOST"], user="shop", password=read_secret("db"), connect_timeout=5)
    connection.autocommit = True
    return connection.cursor()


# A version that cannot log in exits here, so its release is rolled back.
db = connect()
cache = redis.Redis(os.environ["REDIS_HOST"], password=read_secret("redis"), socket_timeout=5)


def query(sql):
    global db
    try:
        db.execute("SELECT 1")
    except psycopg2.Error:  # The database has restarted, or an idle connection was closed.
        db = connect()
    db.execute(sql)
    return db.fetchone()[0]


ROUTES = {
    "GET /health": lambda: "OK",
    "GET /visits": lambda: f"Visits: {cache.incr('visits')}",
    "GET /orders": lambda: f"Orders: {query('SELECT count(*) FROM orders')}",
    "POST /orders": lambda: f"Thank you for order {query('INSERT INTO orders DEFAULT VALUES RETURNING id')}",
}


def app(request, start_response):
    route = ROUTES.get(f"{request['REQUEST_METHOD']} {request['PATH_INFO']}")
    status, line = ("200 OK", route()) if route else ("404 Not Found", "Not found")
    start_response(status, [("Content-Type", "text/plain")])
    return [f"{line}\n".encode()]
