"""Uses the app `library` through the admin site and the ORM."""
# Django is not installed where types are checked.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

import datetime
import decimal
import unittest

from django.contrib.admin.models import LogEntry
from django.db import IntegrityError, transaction
from django.db.models import Count, F, Sum
from django.db.models.functions import TruncDate
from django.test import Client
from library.models import Author, Book, Tag

check = unittest.TestCase()
# In Berlin it is already the next day, and the next month.
LATE = datetime.datetime(2024, 6, 30, 22, 30, tzinfo=datetime.UTC)


def admin_site() -> None:
    client = Client()

    def submit(page: str, **form: object) -> None:
        check.assertEqual(client.get(f"/admin/{page}/").status_code, 200, page)
        check.assertEqual(client.post(f"/admin/{page}/", form).status_code, 302, page)

    def listed(query: str) -> bool:
        page = client.get(f"/admin/library/book/?{query}")
        check.assertEqual(page.status_code, 200, query)
        return b"Tides" in page.content.partition(b'id="result_list"')[2]

    submit("login", username="admin", password="for tests")
    submit("library/author/add", name="Zoë 🌊")
    submit("library/tag/add", label="sea")
    author, tag = Author.objects.get(name="Zoë 🌊"), Tag.objects.get()
    form = {"title": "Tides", "author": author.pk, "details": '{"pages": 90}', "price": "9.50", "stock": 1}
    form |= {"published_0": "2024-07-01", "published_1": "00:30:00"}
    submit("library/book/add", **form, tags=[tag.pk])
    book = Book.objects.get(tags=tag)
    check.assertEqual((book.published, book.details), (LATE, {"pages": 90}))
    for query in ("", "q=tid", f"tags__id__exact={tag.pk}", "published__year=2024&published__month=7"):
        check.assertTrue(listed(query), query)
    for query in ("q=desert", "published__year=2024&published__month=6"):
        check.assertFalse(listed(query), query)
    submit(f"library/book/{book.pk}/change", **form | {"price": "12.25"})
    check.assertEqual(Book.objects.get(tags=None).price, decimal.Decimal("12.25"))
    submit(f"library/author/{author.pk}/delete", post="yes")
    check.assertEqual((Book.objects.count(), LogEntry.objects.count()), (0, 5))


def orm() -> None:
    author = Author.objects.create(name="Ada")
    Book.objects.bulk_create(
        Book(title=f"p{pages}", author=author, price=2, published=LATE, details={"pages": pages, "new": pages > 9})
        for pages in (100, 9, 25)
    )
    titles = Book.objects.order_by("details__pages").values_list("title", flat=True)
    check.assertEqual(list(titles), ["p9", "p25", "p100"])
    check.assertEqual(list(titles.filter(details__new=False)), ["p9"])
    check.assertEqual(list(titles.filter(details__pages__gt=20, details__has_key="new")), ["p25", "p100"])
    check.assertEqual(list(titles.filter(details__contains={"pages": 25})), ["p25"])
    check.assertEqual(list(titles.filter(title__iregex=r"^P\d{3}$")), ["p100"])
    days = Book.objects.values_list(TruncDate("published")).annotate(Count("id"))
    check.assertEqual(list(days), [(datetime.date(2024, 7, 1), 3)])

    with transaction.atomic():
        book = Book.objects.select_for_update(skip_locked=True).get(title="p9")
        Book.objects.filter(pk=book.pk).update(stock=F("stock") + 4)
        with check.assertRaises(IntegrityError), transaction.atomic():
            Book.objects.update(stock=7)
            Book.objects.create(title="P9", author=author, price=1, published=LATE)
    check.assertEqual(Author.objects.annotate(stock=Sum("books__stock")).get().stock, 4)
    with check.assertRaises(IntegrityError):
        Book.objects.create(title="orphan", author_id=author.pk + 1000, price=1, published=LATE)

    book.tags.add(Tag.objects.get_or_create(label="short")[0])
    check.assertEqual(author.delete()[1], {"library.Author": 1, "library.Book": 3, "library.Book_tags": 1})
