"""django-redis: the cache API, concurrent increments and locks, in database 1."""

from concurrent.futures import ThreadPoolExecutor

from django.conf import settings  # type: ignore[import-not-found, import-untyped, unused-ignore]
from django.core.cache import caches  # type: ignore[import-not-found, import-untyped, unused-ignore]
from scenario import expect, url, wait_until


def increment(number: int) -> int:
    return int(caches[f"store{number % 5}"].incr("counter"))


def increment_under_lock(number: int) -> None:
    cache = caches[f"store{number % 5}"]
    with cache.lock("lock", timeout=60, sleep=0.01):
        cache.set("guarded", cache.get("guarded", 0) + 1)


def main() -> None:
    locations = {"default": url(0), **{f"store{number}": url(number, 1) for number in range(5)}}
    backend = "django_redis.cache.RedisCache"
    settings.configure(CACHES={name: {"BACKEND": backend, "LOCATION": it} for name, it in locations.items()})
    first, second = caches["store0"], caches["store1"]

    first.set("user", {"name": "Ada"}, 100)
    expect("get", second.get("user"), {"name": "Ada"})
    expect("the key in database 0", caches["default"].get("user"), None)
    expect("add of an existing key", second.add("user", 1), False)
    expect("ttl", 50 < second.ttl("user") <= 100, True)
    expect("persist", (second.persist("user"), first.ttl("user")), (True, None))
    many = {f"many{number}": number for number in range(4)}
    first.set_many(many)
    expect("get_many", second.get_many(list(many)), many)
    expect("delete_pattern", second.delete_pattern("many*"), 4)
    first.set("brief", 1, 0.2)
    wait_until("a key expires", lambda: second.get("brief") is None, 10)

    first.set("counter", 0)
    with ThreadPoolExecutor(8) as pool:
        expect("the results of incr", sorted(pool.map(increment, range(400))), list(range(1, 401)))
        list(pool.map(increment_under_lock, range(40)))
    expect("the counter", second.get("counter"), 400)
    expect("increments under a lock", second.get("guarded"), 40)
    with first.lock("lock", timeout=60) as lock:
        expect("acquiring a held lock", second.lock("lock").acquire(blocking=False), False)
        expect("extending a lock", lock.extend(10), True)

    caches["default"].set("kept", 1)
    first.clear()
    expect("clear", (second.get("user"), caches["default"].get("kept")), (None, 1))
    print("ok: 400 of 400 increments, 40 of 40 under a lock, in database 1")


if __name__ == "__main__":
    main()
