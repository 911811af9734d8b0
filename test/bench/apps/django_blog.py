"""A blog with Django's defaults, which include a connection for each request.

It serves requests for the given number of seconds, and prints their number.
"""
import io
import os
import sys
import time

import django
from django.conf import settings

settings.configure(
    ROOT_URLCONF=__name__, SECRET_KEY="bench", ALLOWED_HOSTS=["localhost"], DEBUG_PROPAGATE_EXCEPTIONS=True,
    DATABASES={"default": {
        "ENGINE": "django.db.backends.mysql", "NAME": os.environ["DB_NAME"], "USER": os.environ["DB_USER"],
        "PASSWORD": os.environ["DB_PASSWORD"], "HOST": os.environ["DB_HOST"], "PORT": os.environ["DB_PORT"]}})
django.setup()

from django.core.handlers.wsgi import WSGIHandler
from django.core.paginator import Paginator
from django.db import models
from django.http import JsonResponse
from django.urls import path


class Author(models.Model):
    name = models.CharField(max_length=50)

    class Meta:
        app_label, db_table = "blog", "author"


class Post(models.Model):
    author = models.ForeignKey(Author, models.CASCADE)
    title = models.CharField(max_length=100)
    body = models.TextField()

    class Meta:
        app_label, db_table = "blog", "post"


class Comment(models.Model):
    post = models.ForeignKey(Post, models.CASCADE)
    body = models.TextField()

    class Meta:
        app_label, db_table = "blog", "comment"


def page_of(posts):
    page = Paginator(posts.select_related("author").prefetch_related("comment_set").order_by("-id"), 10).page(1)
    return JsonResponse({p.title: [p.author.name, len(p.comment_set.all())] for p in page})


def index(request, n):
    return page_of(Post.objects.all())


def search(request, n):
    return page_of(Post.objects.filter(title__contains=f"Title {n % 50 + 1} "))


def show(request, n):
    post = Post.objects.get(id=n)
    return JsonResponse({"author": post.author.name, "comments": [c.body for c in post.comment_set.all()]})


def comment(request, n):
    return JsonResponse({"id": Post.objects.get(id=n).comment_set.create(body="Another comment.").id})


urlpatterns = [path(f"{view.__name__}/<int:n>", view) for view in (index, search, show, comment)]
MIX = ["index", "show", "show"] * 5 + ["search", "show", "search", "show", "comment"]

application = WSGIHandler()
requests = 0
end = time.monotonic() + float(sys.argv[1])
while time.monotonic() < end:
    response = application({
        "REQUEST_METHOD": "GET", "PATH_INFO": f"/{MIX[requests % len(MIX)]}/{requests * 37 % 2500 + 1}",
        "HTTP_HOST": "localhost", "wsgi.input": io.BytesIO()}, lambda status, headers: None)
    assert response.status_code == 200, response.content
    response.close()
    requests += 1
print(requests)
