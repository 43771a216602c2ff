"""The data of section documents: a shop's orders, each 1 KiB of JSON."""
import json

from benchmark.servers import Rival, encoded, fail, pipe_in

BYTES = 1024
MATCHES = 10  # orders of one customer
ANY = "__rand_int__"  # The load puts a random number of 12 digits in its place.
PREFIX = "order:"
# Kvrocks lacks AS, so the fields are named by legacy paths.
CREATE_INDEX = ["FT.CREATE", "orders", "ON", "JSON", "PREFIX", "1", PREFIX, "SCHEMA",
                "customer", "TAG", "status", "TAG", "country", "TAG", "placed", "NUMERIC"]
STATUSES = (b"open", b"paid", b"sent", b"done")
COUNTRIES = b"AT AU BE BR CA CH DE DK ES FI FR GB IE IT JP NL NO PL SE US".split()


def order(customer: str, status: str, country: str, placed: str) -> str:
    """The indexed fields are spread over the text, because finding one means scanning to it."""
    document = {
        "customer": f"c{customer}", "email": "maria.keller@example.com", "status": status,
        "items": [{"sku": f"SKU-{48213 + 977 * i}", "name": name, "quantity": 1 + i % 3,
                   "price": price, "discount": 0.15 if i == 1 else None, "inStock": i != 2}
                  for i, (name, price) in enumerate([
                      ("Merino sweater, navy", 89.9), ('Laptop sleeve, 14"', 34.5),
                      ("Café crème beans, 1 kg", 18.75), ("USB-C cable, 2 m", 9.99)])],
        "shipping": {"name": "Maria Keller", "street": "Lindenstraße 42", "city": "Berlin",
                     "postcode": "10969", "location": [13.3951, 52.5027], "carrier": "DHL"},
        "country": country,
        "payment": {"method": "card", "last4": "4242", "currency": "EUR", "total": 214.79},
        "labels": ["gift", "newsletter", "returning"], "placed": "PLACED", "note": "NOTE"}
    text = json.dumps(document, separators=(",", ":"), ensure_ascii=False)
    text = text.replace('"PLACED"', f"1{placed}")
    room = BYTES - len(text.encode()) + len("NOTE")
    return text.replace("NOTE", ("Please leave the parcel with the neighbors. " * 9)[:room])


def get(command: str) -> list[str]:
    return [command, PREFIX + ANY]


def put(command: str, prefix: str = PREFIX) -> list[str]:
    """Replaces a random order by one with another customer and time."""
    path = ["$"] if command == "JSON.SET" else []
    return [command, prefix + ANY, *path, order(ANY, "paid", "DE", ANY)]


def query(*options: str) -> list[str]:
    return ["FT.SEARCH", "orders", f"@customer:{{c{ANY}}}", *options]


def fill(server: Rival, command: str, count: int, prefix: str = PREFIX) -> None:
    """Writes `count` orders. Those of one customer lie far apart."""
    words = [*put(command, prefix)[:-1], order(ANY, "????", "??", ANY)]
    form = encoded(*map(str.encode, words)).replace(ANY.encode(), b"%012d")
    form = form.replace(b"????", b"%s").replace(b"??", b"%s")
    customers = count // MATCHES
    pipe_in(server, (form % (i, i % customers, STATUSES[i % len(STATUSES)],
                             COUNTRIES[i // 7 % len(COUNTRIES)], i * 7919 % count)
                     for i in range(count)))


def check_matches(server: Rival, *options: str) -> None:
    """A query that finds nothing would be fast, too."""
    answer = server.cli(*(word.replace(ANY, "0" * len(ANY)) for word in query(*options)))
    if not answer.startswith(f"{MATCHES}\n") or answer.count(PREFIX) != MATCHES:
        fail(f"{server.name} does not find {MATCHES} orders: {answer[:200]}")
