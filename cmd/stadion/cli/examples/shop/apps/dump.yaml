# A job has no persistent volume, so this one loads its dump into the app backup. That also proves that the dump can be restored.
id: /${var.stage}/shop/dump
run:
  cmd: |
    set -e
    PGPASSWORD=$DB_PASSWORD pg_dump -h "$DB_HOST" --format custom --file /tmp/dump shop

    export PGHOST="$BACKUP_HOST" PGPASSWORD="$BACKUP_PASSWORD"
    day=$(date -u +%a | tr A-Z a-z)
    sql() { psql -q -v ON_ERROR_STOP=1 -c 'SET client_min_messages = warning' "$@"; }
    sql -c 'DROP DATABASE IF EXISTS incoming' -c 'CREATE DATABASE incoming'
    pg_restore --exit-on-error --dbname incoming /tmp/dump
    sql -c "DROP DATABASE IF EXISTS $day" -c "ALTER DATABASE incoming RENAME TO $day"
    echo "Saved the dump as the database $day"
  cpus: 0.1
  mem: 128
  docker: {image: "postgres:17"}
  networks: [{mode: container/bridge}]
  env:
    PGUSER: shop
    DB_HOST: ${var.stage}-shop-db.marathon.l4lb.thisdcos.directory
    BACKUP_HOST: ${var.stage}-shop-backup.marathon.l4lb.thisdcos.directory
    DB_PASSWORD: {secret: db}
    BACKUP_PASSWORD: {secret: backup}
  secrets:
    db: {source: "${var.stage}/shop/db"}
    backup: {source: "${var.stage}/shop/backup"}
schedules:
  - {id: nightly, cron: "0 2 * * *", concurrencyPolicy: FORBID}
