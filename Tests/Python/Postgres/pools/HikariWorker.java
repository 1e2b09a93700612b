import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** A worker for test_pools.py, with JDBC and HikariCP. */
public class HikariWorker {
    private static volatile boolean isOver = false;

    public static void main(String[] arguments) throws Exception {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:postgresql://%s:%s/shop".formatted(System.getenv("PGHOST"), System.getenv("PGPORT")));
        pool.setUsername(System.getenv("PGUSER"));
        pool.setPassword(System.getenv("PGPASSWORD"));
        pool.setMaximumPoolSize(6);
        pool.setAutoCommit(false);

        ExecutorService threads = Executors.newCachedThreadPool();
        List<Future<Integer>> workers = new ArrayList<>();
        for (int i = 0; i < 3; i++) {
            workers.add(threads.submit(() -> work(pool)));
        }
        System.in.read();
        isOver = true;
        threads.shutdown();
        int orders = 0;
        for (Future<Integer> worker : workers) {
            orders += worker.get();
        }
        System.out.println(orders);
    }

    private static int work(HikariDataSource pool) throws SQLException, InterruptedException {
        int orders = 0;
        while (!isOver) {
            try (Connection connection = pool.getConnection();
                    PreparedStatement insert =
                            connection.prepareStatement("insert into orders (client) values (?) returning id")) {
                insert.setString(1, "jdbc");
                insert.executeQuery().next();
                connection.commit();
            }
            orders++;
            Thread.sleep(30);
        }
        return orders;
    }
}
