# A client for Client.cs, with one of the drivers for Python: client.py DRIVER
import asyncio
import io
import sys
import time

NODE = "SELECT current_setting('pgraft.node_id')"
COPY = "COPY loaded FROM STDIN"
ROWS = b"".join(b"%d\t%s\n" % (n, b"x" * 1000) for n in range(20000))


class Psycopg:
    def __init__(self, string):
        import psycopg
        self.connect = lambda: psycopg.connect(string)

    def node(self):
        with self.connect() as db:
            return db.execute(NODE).fetchone()[0]

    def copy(self):
        with self.connect() as db, db.cursor().copy(COPY) as copy:
            copy.write(ROWS)
        return "copied"

    def write(self, prepared):
        with self.connect() as db:
            db.prepare_threshold = 0 if prepared else None
            count, goes_on = 0, True
            while goes_on:
                goes_on = db.execute("SELECT write(%s)", ["libpq"]).fetchone()[0]
                time.sleep(0.02)
                db.commit()
                count += 1
        return count


class SqlAlchemy:
    def __init__(self, string):
        import sqlalchemy
        self.engine = sqlalchemy.create_engine(string, poolclass=sqlalchemy.pool.NullPool)

    def node(self):
        with self.engine.connect() as db:
            return db.exec_driver_sql(NODE).scalar()

    def copy(self):
        with self.engine.begin() as db:
            db.connection.cursor().copy_expert(COPY, io.BytesIO(ROWS))
        return "copied"


class Asyncpg:
    def __init__(self, string):
        self.string = string

    def run(self, work, **options):
        import asyncpg

        async def connected():
            db = await asyncpg.connect(self.string, **options)
            try:
                return await work(db)
            finally:
                await db.close()
        return asyncio.run(connected())

    def node(self):
        return self.run(lambda db: db.fetchval(NODE))

    def copy(self):
        self.run(lambda db: db.copy_to_table("loaded", source=io.BytesIO(ROWS)))
        return "copied"

    def write(self, prepared):
        async def work(db):
            count, goes_on = 0, True
            while goes_on:
                async with db.transaction():
                    goes_on = await db.fetchval("SELECT write($1)", "asyncpg")
                    await asyncio.sleep(0.02)
                count += 1
            return count
        return self.run(work, statement_cache_size=100 if prepared else 0)


driver = {"libpq": Psycopg, "sqlalchemy": SqlAlchemy, "asyncpg": Asyncpg}[sys.argv[1]]
for line in sys.stdin:
    order, string = line.split()
    try:
        client = driver(string)
        print(client.write(order == "write-prepared") if "write" in order else getattr(client, order)(), flush=True)
    except Exception as error:
        print("error:", repr(error), flush=True)
