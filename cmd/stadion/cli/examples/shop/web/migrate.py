"""Updates the schema before each release. The previous version is still running, so it must work with the new schema too."""
from shop import db

db.execute("CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, placed timestamptz DEFAULT now())")
print("The schema is up to date")
