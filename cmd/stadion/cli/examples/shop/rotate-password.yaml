# rotate-password.sh runs this job. The new password is a secret, so it appears in no definition.
id: /${var.stage}/shop/rotate-password
run:
  cmd: |
    # An interrupted rotation may already have changed the password.
    PGPASSWORD=$(cat /run/secrets/next) psql -c '' 2>/dev/null && exit

    PGPASSWORD=$(cat /run/secrets/db) psql -v ON_ERROR_STOP=1 <<'SQL'
    \set password `cat /run/secrets/next`
    ALTER ROLE shop PASSWORD :'password';
    SQL
  cpus: 0.1
  mem: 64
  docker: {image: "postgres:17"}
  networks:
    - mode: container/bridge
  env:
    PGUSER: shop
    PGHOST: ${var.stage}-shop-db.marathon.l4lb.thisdcos.directory
  volumes:
    - {containerPath: /run/secrets/db, secret: db}
    - {containerPath: /run/secrets/next, secret: next}
  secrets:
    db: {source: "${var.stage}/shop/db"}
    next: {source: "${var.stage}/shop/db-next"}
