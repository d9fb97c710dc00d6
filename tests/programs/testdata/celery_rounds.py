"""Calls Celery's tasks in rounds until it is killed, and prints the results of each round on a line."""

import celery

import shop


def main():
    while True:
        calls = [shop.double.delay(number) for number in range(20)]
        chord = celery.chord(shop.double.s(number) for number in range(10))(shop.total.s())
        chain = (shop.double.s(1) | shop.double.s() | shop.double.s()).apply_async()
        others = [chord, chain, shop.shaky.delay(), shop.double.apply_async([3], countdown=0.1)]
        print(sum(call.get(timeout=60) for call in calls), *(call.get(timeout=60) for call in others), flush=True)


main()
