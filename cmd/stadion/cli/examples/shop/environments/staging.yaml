stage: staging
domain: staging.shop.localhost
image: shop-web # On a cluster, add your registry: registry.example.com/shop-web
instances: 1
db_cpus: 0.2
db_mem: 256
