stage: production
domain: shop.localhost
image: shop-web # On a cluster, add your registry: registry.example.com/shop-web
instances: 2
db_cpus: 0.5
db_mem: 512
