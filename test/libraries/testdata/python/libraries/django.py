"""Django's ORM with nested atomic blocks, on PyMySQL."""

from django.db import models, transaction

from django_setup import connected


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
    with connected(transfer), transaction.atomic():
        add(transfer.debit, -10)
        Rate.objects.get(pk=1)
        with transfer.handler(), transaction.atomic():
            Rate.objects.get(pk=1)
            add(transfer.fee, 1)
            transfer.finish_block()
        add(transfer.credit, 10)
