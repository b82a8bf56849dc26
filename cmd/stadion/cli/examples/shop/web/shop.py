"""The web app. It keeps orders in Postgres, and passes them to the worker through Redis."""
import os
import time

import psycopg2
import redis


def connect():
    connection = psycopg2.connect(connect_timeout=3)  # It reads PGHOST, PGUSER and PGPASSWORD.
    connection.autocommit = True
    return connection.cursor()


# A version that cannot log in exits here, so its release is rolled back.
db = connect()
cache = redis.from_url(os.environ["REDIS_URL"], password=os.environ["REDIS_PASSWORD"])
reconnect_at = 0


def query(sql):
    global db, reconnect_at
    try:
        db.execute("SELECT 1")
    except psycopg2.Error:  # The database has restarted, or an idle connection was closed.
        # If every request waited for a stopped database, the health check would find no free worker.
        if time.monotonic() < reconnect_at:
            raise
        try:
            db = connect()
        finally:
            reconnect_at = time.monotonic() + 2
    db.execute(sql)
    return db.fetchone()[0]


def place_order():
    order = query("INSERT INTO orders DEFAULT VALUES RETURNING id")
    cache.rpush("orders", order)
    return f"Thank you for order {order}"


ROUTES = {
    "GET /health": lambda: "OK",
    "GET /visits": lambda: f"Visits: {cache.incr('visits')}",
    "GET /orders": lambda: f"Orders: {query('SELECT count(*) FROM orders')}",
    "POST /orders": place_order,
}


def app(request, start_response):
    route = ROUTES.get(f"{request['REQUEST_METHOD']} {request['PATH_INFO']}")
    status, line = ("200 OK", route()) if route else ("404 Not Found", "Not found")
    start_response(status, [("Content-Type", "text/plain")])
    return [f"{line}\n".encode()]
