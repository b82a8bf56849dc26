stage: staging
domain: staging.shop.localhost
web_instances: 1
db_host: 127.0.0.1 # On a cluster, name one of the agents in "stadion agent list".
db_port: 15432
