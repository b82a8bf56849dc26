"""A WSGI app that responds like the package testapp."""
import os


def app(request, start_response):
    if os.environ["FAULT"] == "raises" and request["PATH_INFO"] != "/health":
        raise KeyError("DATABASE_URL")

    start_response("200 OK", [("App-Version", os.environ["VERSION"])])
    return ["{VERSION} {HOST} ".format(**os.environ).encode() + request["wsgi.input"].read()]
