# This stand-in for your database serves SQLite without authentication. Run it only in a network that you trust.
# It does not use the tag, so a release does not restart it.
id: /${var.stage}/shop/db
role: ${var.stage}
cmd: exec python3 -uc "$PROGRAM"
cpus: 0.1
mem: 64
env:
  PROGRAM: |
    import sqlite3, xmlrpc.server
    db = sqlite3.connect("data/shop.db", isolation_level=None)
    server = xmlrpc.server.SimpleXMLRPCServer(("${var.db_host}", ${var.db_port}), logRequests=False)
    server.register_function(lambda sql: db.execute(sql).fetchall(), "query")
    server.serve_forever()
portDefinitions: []
constraints:
  - [hostname, CLUSTER, "${var.db_host}"]
container:
  type: MESOS
  volumes:
    - {containerPath: data, mode: RW, persistent: {size: 100}}
healthChecks:
  - {protocol: TCP, port: "${var.db_port}", intervalSeconds: 2, timeoutSeconds: 1}
