"""Django's ORM. Its default isolation level is READ COMMITTED."""

from django.db import IntegrityError, models, transaction
from django.db.models import Count, F, Sum

from django_setup import connected
from service import program

service = program("service/django/pymysql", connected)


class Row(models.Model):
    id = models.BigAutoField(primary_key=True)
    tenant = models.IntegerField()

    class Meta:
        abstract = True


class Customer(Row):
    name = models.CharField(max_length=40)
    city = models.CharField(max_length=40)
    balance = models.DecimalField(max_digits=10, decimal_places=2, default=0)

    class Meta(Row.Meta):
        db_table = "customers"


class Product(Row):
    id = models.BigIntegerField(primary_key=True)
    name = models.CharField(max_length=40)
    price = models.DecimalField(max_digits=10, decimal_places=2)
    stock = models.IntegerField()

    class Meta(Row.Meta):
        db_table = "products"


class Order(Row):
    customer = models.ForeignKey(Customer, models.PROTECT)
    status = models.CharField(max_length=20)
    details = models.JSONField(null=True)
    created = models.DateTimeField(auto_now_add=True)

    class Meta(Row.Meta):
        db_table = "orders"


class Line(Row):
    order = models.ForeignKey(Order, models.CASCADE, related_name="lines")
    product = models.ForeignKey(Product, models.PROTECT)
    quantity = models.IntegerField()

    class Meta(Row.Meta):
        db_table = "order_lines"


def new_product(run, key, name):
    return Product(id=key, tenant=run.tenant, name=name, price=5, stock=1)


def stock(run):
    return list(Product.objects.filter(tenant=run.tenant).order_by("name").values_list("name", "stock"))


@service
def crud(run, _):
    with transaction.atomic():
        order = Order.objects.create(tenant=run.tenant, customer_id=run.first, status="new", details={"gift": True})
        order.lines.create(tenant=run.tenant, product_id=run.first, quantity=2)
        order = Order.objects.get(pk=order.pk)
        yield order.status, order.details
        order.status = "paid"
        order.save()
        yield Order.objects.get(pk=run.second).delete()


@service
def autocommit_writes(run, _):
    customer = Customer.objects.create(tenant=run.tenant, name="Kim", city="Pune")
    customer.city = "Riga"
    customer.save(update_fields=["city"])
    yield Product.objects.filter(pk=run.first).update(stock=F("stock") - 1)
    customer.refresh_from_db()
    yield customer.name, customer.city


@service
def savepoints(run, _):
    with transaction.atomic():
        with transaction.atomic():
            new_product(run, run.unused, "shelf").save(force_insert=True)
        try:
            with transaction.atomic():
                Customer.objects.filter(pk=run.first).update(city="Rome")
                new_product(run, run.second, "copy").save(force_insert=True)
        except IntegrityError as error:
            yield error.args[0]
        yield stock(run)


@service
def select_for_update(run, _):
    with transaction.atomic():
        payer, payee = Customer.objects.select_for_update().filter(pk__in=[run.first, run.second]).order_by("pk")
        payer.balance -= 30
        payee.balance += 30
        payer.save()
        payee.save()
        yield payer.balance, payee.balance


@service
def get_or_create(run, _):
    for name in "Mei", "Kim":
        customer, created = Customer.objects.get_or_create(tenant=run.tenant, name=name, defaults={"city": "Pune"})
        yield customer.city, created


@service
def update_or_create(run, _):
    for name in "Mei", "Kim":
        customer, created = Customer.objects.update_or_create(tenant=run.tenant, name=name, defaults={"city": "Pune"})
        yield customer.balance, created


@service
def bulk_create(run, _):
    with transaction.atomic():
        lines = [Line(tenant=run.tenant, order_id=run.first, product_id=run.second, quantity=n) for n in range(1, 6)]
        Line.objects.bulk_create(lines, batch_size=3)
        yield Line.objects.filter(order_id=run.first).count()


@service
def bulk_create_ignore_conflicts(run, _):
    Product.objects.bulk_create([new_product(run, run.second, "copy"), new_product(run, run.unused, "shelf")], ignore_conflicts=True)
    yield stock(run)


@service
def bulk_update(run, _):
    with transaction.atomic():
        products = list(Product.objects.filter(tenant=run.tenant).order_by("name"))
        for n, product in enumerate(products):
            product.stock += n + 1
        yield Product.objects.bulk_update(products, ["stock"])


@service
def f_expressions(run, _):
    with transaction.atomic():
        yield Product.objects.filter(pk=run.second, stock__gte=2).update(stock=F("stock") - 2)
        yield Product.objects.filter(pk=run.third, stock__gte=99).update(stock=F("stock") - 99)
        customer = Customer.objects.get(pk=run.first)
        customer.balance = F("balance") - 40
        customer.save(update_fields=["balance"])
        customer.refresh_from_db()
        yield customer.balance


@service
def joins_with_ordering(run, _):
    with transaction.atomic():
        Order.objects.filter(pk=run.first).update(status="paid")
        lines = Line.objects.filter(order__tenant=run.tenant, order__customer__city="Oslo").select_related("product")
        yield [(line.product.name, line.quantity) for line in lines.order_by("product__name", "quantity")]
        customers = Customer.objects.filter(tenant=run.tenant).annotate(lines=Count("order__lines"), pieces=Sum("order__lines__quantity"))
        yield list(customers.order_by("-pieces").values_list("name", "lines", "pieces"))
        orders = Order.objects.filter(tenant=run.tenant).order_by("customer__name").prefetch_related("lines")
        yield [len(order.lines.all()) for order in orders]
