import java.util.Map;

/** Spring JDBC with Connector/J's useCursorFetch and defaultFetchSize, which open a cursor for each query. */
class SpringCursors {
    static final Map<String, Run.Program> PROGRAMS = Map.of(
            "export", run -> export(new SpringService(run)),
            "update-while-reading", SpringService.inTransaction(SpringCursors::updateWhileReading),
            "locking-read", SpringService.inTransaction(SpringService::lockingRead));

    static void export(SpringService service) {
        var run = service.run;
        run.saw(service.jdbc.queryForList(SpringService.PRODUCTS, run.id(1), run.id(9)));
    }

    static void updateWhileReading(SpringService service) {
        var run = service.run;
        service.jdbc.query(SpringService.PRODUCTS, row -> {
            run.saw(row.getString("name"));
            if (row.getInt("stock") < 30) {
                service.charge(1);
            }
        }, run.id(1), run.id(9));
    }
}
