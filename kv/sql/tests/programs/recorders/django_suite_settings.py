"""Settings for Django's own tests, which need two databases."""

import os

DATABASES = {
    alias: {
        "ENGINE": "django.db.backends.mysql",
        "HOST": "127.0.0.1",
        "PORT": os.environ["PORT"],
        "USER": "root",
        "NAME": f"django_tests_{alias}",
        "TEST": {"NAME": f"django_tests_{alias}_run"},
    }
    for alias in ("default", "other")
}
SECRET_KEY = "for tests"
TEST_RUNNER = "django_recorder.Runner"
# The suite is written for these three values.
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
USE_TZ = False
