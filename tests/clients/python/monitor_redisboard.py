"""django-redisboard shows a server: monitor_redisboard.py HOST PORT [PASSWORD]. Exits with an error if a page fails.

Its pages of keys need OBJECT IDLETIME, which the server refuses, so they are not tested.
"""

from importlib.metadata import version

import django
from common import HOST, PASSWORD, PORT, connect
from django.apps import apps
from django.conf import settings
from django.contrib import admin, auth
from django.core.management import call_command
from django.test import Client
from django.urls import path

settings.configure(
    SECRET_KEY="a test",
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    STATIC_URL="/static/",
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    INSTALLED_APPS=["redisboard", *(f"django.contrib.{app}" for app in ("admin", "auth", "contenttypes", "sessions"))],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
    ],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}],
)
django.setup()
urlpatterns = [path("", admin.site.urls)]
call_command("migrate", verbosity=0)

server = apps.get_model("redisboard.RedisServer").objects.create(url=f"redis://{HOST}:{PORT}", password=PASSWORD)
browser = Client()
browser.force_login(auth.get_user_model().objects.create_superuser("admin"))
connect().set("stock", 17, ex=600)

for page, texts in {"": [">UP<", "sys children", "db0"], f"{server.id}/details/": ["noeviction", "db0"]}.items():
    response = browser.get(f"/redisboard/redisserver/{page}")
    missing = [text for text in texts if text not in response.text]
    assert not missing, f"the page /{page} has the status {response.status_code}, and lacks {missing}"
print(f"django-redisboard {version('django-redisboard')}: all well")
