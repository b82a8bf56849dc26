stage: production
domain: shop.localhost
web_instances: 2
db_host: 127.0.0.1 # On a cluster, name one of the agents in "stadion agent list".
db_port: 15433
