"""Django's ORM with nested atomic blocks, on PyMySQL."""

import django
import pymysql
from django.conf import settings
from django.db import connection, models, transaction

pymysql.install_as_MySQLdb()
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.mysql", "HOST": "127.0.0.1", "NAME": "bank"}})
django.setup()


class Account(models.Model):
    balance = models.IntegerField()

    class Meta:
        app_label = "bank"
        db_table = "accounts"


class Rate(models.Model):
    rate = models.IntegerField()

    class Meta:
        app_label = "bank"
        db_table = "rates"


def add(account, amount):
    Account.objects.filter(pk=account).update(balance=models.F("balance") + amount)


def run(transfer):
    # Each thread has its own connection.
    login = {"PORT": transfer.port, "USER": transfer.user, "PASSWORD": transfer.password}
    connection.settings_dict = connection.settings_dict | login
    try:
        with transaction.atomic():
            add(transfer.debit, -10)
            Rate.objects.get(pk=1)
            with transfer.handler(), transaction.atomic():
                Rate.objects.get(pk=1)
                add(transfer.fee, 1)
                transfer.finish_block()
            add(transfer.credit, 10)
    finally:
        connection.close()
