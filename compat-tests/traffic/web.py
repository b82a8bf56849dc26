"""Responds with the name of its release. The path is a number, and the request fails if that is below ERROR_PERCENT.

All requests fail for COLD_SECONDS after the first one. With ABORTS=true, a failed request gets no response.
The health check always succeeds.
"""
import os
import socket
import time

server = socket.create_server((os.environ["BIND"] or os.environ["HOST"], int(os.environ["PORT0"])))
release = os.environ["RELEASE"].encode()
warm_at = None
while True:
    connection, _ = server.accept()
    with connection:
        words = connection.recv(65536).split()
        if len(words) < 2:
            continue

        status = 200
        if words[1] != b"/health":
            warm_at = warm_at or time.monotonic() + float(os.environ["COLD_SECONDS"])
            if int(words[1][1:]) < int(os.environ["ERROR_PERCENT"]) or time.monotonic() < warm_at:
                status = 500
        if status == 500 and os.environ["ABORTS"] == "true":
            continue
        connection.sendall(b"HTTP/1.0 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(release), release))
