id: /${var.stage}/shop/report
run:
  cmd: python3 -uc "$PROGRAM" report
  cpus: 0.1
  mem: 64
  env:
    PROGRAM: ${var.program}
    DATABASE: ${var.db_host}:${var.db_port}
schedules:
  - {id: nightly, cron: "0 2 * * *"}
