import java.util.List;
import java.util.Map;
import org.flywaydb.core.Flyway;

/** Applies the scripts of the directory migrations to an empty database. */
class FlywayMigrations {
    static final Map<String, Run.Program> PROGRAMS = Map.of("migrate", FlywayMigrations::migrate);
    static final List<Settings> SETTINGS = List.of(Settings.CONNECTOR_J_DEFAULT, Settings.CONNECTOR_J_TUNED, Settings.MARIADB_DEFAULT);

    /** Flyway derives the name of its lock from the database's name, so the tenants do not wait for each other. */
    static void migrate(Run run) {
        var pool = run.openPool(run.poolConfig("migration_" + run.tenant));
        var result = Flyway.configure().dataSource(pool).locations("filesystem:migrations").load().migrate();
        run.saw(result.success, result.migrationsExecuted, result.targetSchemaVersion);
    }
}
