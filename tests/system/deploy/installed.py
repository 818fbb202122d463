"""The program alone is enough, as `cargo install` leaves it.

Packages: bind9-dnsutils curl etcd-client zookeeper
"""

from support import install_program, isolate
from tour import hide_repository, tour_with_new_server

isolate()
install_program()
hide_repository()
tour_with_new_server("quorate")
print("the program: a service, DNS, a lock, the page, curl, etcdctl and zkCli work")
