"""The settings of a Django project whose only app is this package."""

import os

SECRET_KEY = "test"
INSTALLED_APPS = ["django_tasks", "mysite"]
TASKS = {"default": {"BACKEND": "millrace.django_tasks.MillraceBackend", "QUEUES": [os.environ["QUEUE"]]}}
ADMINS = [("Ann", "ann@example.com")]
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "loggers": {"shop": {"handlers": ["console"]}},
}
