"""A small project that Django's own commands create, migrate and use."""

import shutil
import sys

import dependencies
from trial import Trial, expect

SETTINGS = """
INSTALLED_APPS += ["library"]
ALLOWED_HOSTS = ["testserver"]
TIME_ZONE = "Europe/Berlin"
USE_TZ = True
DATABASES = {{"default": {database!r}}}
"""


def run(trial: Trial) -> str:
    database = {
        "ENGINE": "django.db.backends.mysql",
        "HOST": "127.0.0.1",
        "PORT": trial.server.port,
        "USER": "root",
        "NAME": trial.server.empty_database("django_site"),
    }

    def manage(*arguments: str) -> str:
        return trial.run(sys.executable, "manage.py", *arguments, env={"DJANGO_SUPERUSER_PASSWORD": "for tests"})

    trial.run(sys.executable, "-m", "django", "startproject", "project", ".")
    manage("startapp", "library")
    shutil.copytree(dependencies.SOURCE / "django_site", trial.folder / "library", dirs_exist_ok=True)
    with (trial.folder / "project/settings.py").open("a") as settings:
        settings.write(SETTINGS.format(database=database))

    manage("makemigrations", "library")
    manage("migrate")
    expect("the second migration has nothing to do", "No migrations to apply" in manage("migrate"), True)
    manage("makemigrations", "--check")
    manage("check", "--database=default", "--fail-level=WARNING")
    expect("inspectdb finds the relation", "author = models.ForeignKey(" in manage("inspectdb"), True)
    manage("createsuperuser", "--noinput", "--username=admin", "--email=admin@example.com")
    manage("shell", "--command=from library import visit; visit.admin_site(); visit.orm()")
    manage("migrate", "library", "zero")
    expect("tables after migrating back", trial.server.query("SHOW TABLES LIKE 'library%'", "django_site"), [])
    return "migrate, createsuperuser, the admin site, the ORM"
