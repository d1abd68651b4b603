"""The models of the app `library`."""
# Django is not installed where types are checked.
# mypy: disable-error-code="import-not-found, import-untyped, misc"

from django.db import models


class Author(models.Model):
    name = models.CharField(max_length=100, unique=True)


class Tag(models.Model):
    label = models.SlugField(unique=True)


class Book(models.Model):
    title = models.CharField(max_length=200)
    author = models.ForeignKey(Author, on_delete=models.CASCADE, related_name="books")
    tags = models.ManyToManyField(Tag, blank=True)
    details = models.JSONField(default=dict, blank=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    stock = models.PositiveIntegerField(default=0)
    published = models.DateTimeField(db_index=True)

    class Meta:
        constraints = (models.UniqueConstraint(fields=["author", "title"], name="one_title_per_author"),)
