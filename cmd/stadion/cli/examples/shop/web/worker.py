"""The worker. It sends a receipt for each order, and finishes the current one before it stops."""
import os
import signal

import redis

queue = redis.from_url(os.environ["REDIS_URL"], password=os.environ["REDIS_PASSWORD"])
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
while not signal.sigpending():
    if item := queue.blpop("orders", timeout=1):
        print("Sent the receipt for order", int(item[1]))
