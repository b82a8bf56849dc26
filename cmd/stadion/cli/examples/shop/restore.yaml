# Replaces the shop's tables with those of a nightly dump. It is outside apps/, so that no release installs it. Usage:
#   stadion deploy restore.yaml --var stage=staging --var day=thu
#   stadion run /staging/shop/restore
#   stadion delete /staging/shop/restore --yes
id: /${var.stage}/shop/restore
run:
  cmd: |
    set -e
    PGPASSWORD=$BACKUP_PASSWORD pg_dump -h "$BACKUP_HOST" --format custom --file /tmp/dump "$DAY"
    PGPASSWORD=$DB_PASSWORD pg_restore -h "$DB_HOST" --clean --if-exists --single-transaction --dbname shop /tmp/dump
    echo "Restored the dump $DAY"
  cpus: 0.1
  mem: 128
  docker: {image: "postgres:17"}
  networks: [{mode: container/bridge}]
  env:
    DAY: ${var.day}
    PGUSER: shop
    DB_HOST: ${var.stage}-shop-db.marathon.l4lb.thisdcos.directory
    BACKUP_HOST: ${var.stage}-shop-backup.marathon.l4lb.thisdcos.directory
    DB_PASSWORD: {secret: db}
    BACKUP_PASSWORD: {secret: backup}
  secrets:
    db: {source: "${var.stage}/shop/db"}
    backup: {source: "${var.stage}/shop/backup"}
