"""Creates tables unless they exist, between changes of data."""

import sqlalchemy as sa
from alembic import op

revision = "3"
down_revision = "2"


def upgrade():
    connection = op.get_bind()
    metadata = sa.MetaData()
    settings = sa.Table("settings", metadata, sa.Column("name", sa.String(40), primary_key=True), sa.Column("value", sa.Text))
    settings.create(connection, checkfirst=True)
    op.bulk_insert(settings, [{"name": "season", "value": "winter"}])
    sa.Table("teams", metadata, sa.Column("id", sa.Integer, primary_key=True)).create(connection, checkfirst=True)
