# A TCP proxy on the loopback address that adds the time of a round trip, and limits no bandwidth.
#
#   delay.py OWN_PORT SERVERS_PORT MILLISECONDS
import queue
import socket
import sys
import threading
import time

OWN_PORT, SERVERS_PORT, TRIP_MS = map(int, sys.argv[1:])


def start(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def receive(source, pieces):
    data = True
    while data:
        try:
            data = source.recv(1 << 20)
        except OSError:
            data = b""
        pieces.put((time.monotonic() + TRIP_MS / 2000, data))


def forward(source, target):
    pieces = queue.SimpleQueue()
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    start(receive, source, pieces)
    try:
        while True:
            due, data = pieces.get()
            time.sleep(max(0, due - time.monotonic()))
            if not data:
                target.shutdown(socket.SHUT_WR)
                return
            target.sendall(data)
    except OSError:
        pass


def serve(client):
    # TCP's own handshake takes a round trip too.
    time.sleep(TRIP_MS / 1000)
    server = socket.create_connection(("127.0.0.1", SERVERS_PORT))
    start(forward, client, server)
    forward(server, client)


listener = socket.create_server(("127.0.0.1", OWN_PORT))
while True:
    start(serve, listener.accept()[0])
