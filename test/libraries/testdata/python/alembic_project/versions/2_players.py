"""Creates a table with a cascading foreign key, and fills it from its parent."""

import sqlalchemy as sa
from alembic import op

revision = "2"
down_revision = "1"


def upgrade():
    op.create_table(
        "players",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("team_id", sa.Integer, sa.ForeignKey("teams.id", ondelete="CASCADE"), nullable=False),
        sa.Column("name", sa.String(40), nullable=False),
    )
    op.execute("INSERT INTO players (team_id, name) SELECT id, CONCAT(name, ' captain') FROM teams ORDER BY id")
