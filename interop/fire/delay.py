"""Delays the packets that are routed to a TUN device, for kernels without netem. Usage: delay.py DEVICE MILLISECONDS"""

import fcntl
import os
import queue
import struct
import sys
import threading
import time

# From linux/if_tun.h.
TUNSETIFF = 0x400454CA
IFF_TUN_NO_PI = 0x1001


def main() -> None:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TUN_NO_PI))
    delay = int(sys.argv[2]) / 1000
    packets: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def receive() -> None:
        while True:
            packet = os.read(device, 1 << 16)
            packets.put((time.monotonic() + delay, packet))

    threading.Thread(target=receive, daemon=True).start()
    while True:
        due, packet = packets.get()
        time.sleep(max(0, due - time.monotonic()))
        os.write(device, packet)


if __name__ == "__main__":
    main()
