"""The client of patroni.sh. For each acknowledged commit it prints milliseconds, row and host.

Each server has a thread that tries to write all the time. So no timeout of a driver and no health
check of a proxy is part of a pause, and a replaced primary that still acknowledges commits is found.
It runs until it is killed.
"""
import os
import threading
import time

import psycopg

REST_SECONDS = 0.05


def write(host):
    with psycopg.connect(
            host=f"10.0.1.1{host}", user="shop", password="secret", sslmode="disable",
            connect_timeout=2, tcp_user_timeout=2000, keepalives_idle=1, keepalives_interval=1,
            autocommit=True) as session:
        while True:
            if not session.execute("SELECT pg_is_in_recovery()").fetchone()[0]:
                [row] = session.execute("INSERT INTO written DEFAULT VALUES RETURNING id").fetchone()
                os.write(1, f"{time.monotonic_ns() // 10**6} {row} {host}\n".encode())
            time.sleep(REST_SECONDS)


def keep_writing(host):
    while True:
        try:
            write(host)
        except psycopg.Error:
            time.sleep(REST_SECONDS)


for number in (1, 2, 3):
    threading.Thread(target=keep_writing, args=[number]).start()
