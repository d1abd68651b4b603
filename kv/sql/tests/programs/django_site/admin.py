"""The admin pages of the app `library`."""
# Django is not installed where types are checked.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

from django.contrib import admin
from library.models import Author, Book, Tag

admin.site.register([Author, Tag])
admin.site.register(
    Book,
    list_display=["title", "author", "published"],
    list_filter=["tags", "published"],
    search_fields=["title", "author__name"],
    date_hierarchy="published",
)
