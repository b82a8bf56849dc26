# rotate-password.sh runs this job. The new password is a secret, so it appears in no definition.
id: /${var.stage}/shop/rotate-password
run:
  cmd: |
    # An interrupted rotation may already have changed the password.
    PGPASSWORD=$NEXT_PASSWORD psql -c '' 2>/dev/null && exit

    psql -v ON_ERROR_STOP=1 <<'SQL'
    \getenv password NEXT_PASSWORD
    ALTER ROLE shop PASSWORD :'password';
    SQL
  cpus: 0.1
  mem: 64
  docker: {image: "postgres:17"}
  networks: [{mode: container/bridge}]
  env:
    PGUSER: shop
    PGHOST: ${var.stage}-shop-db.marathon.l4lb.thisdcos.directory
    PGPASSWORD: {secret: db}
    NEXT_PASSWORD: {secret: next}
  secrets:
    db: {source: "${var.stage}/shop/db"}
    next: {source: "${var.stage}/shop/db-next"}
