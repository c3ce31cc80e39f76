import com.sun.net.httpserver.HttpServer;
import java.io.File;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.Executors;

/**
 * Runs $QUERY for each request, on four threads and connections, without a driver. $TASK_AT adds a periodic
 * task; see runtimesDay.
 */
public class App {
    static String exchange(Socket db, String type, String body) throws IOException {
        var message = ByteBuffer.allocate(type.length() + 4 + body.length());
        db.getOutputStream().write(message.put(type.getBytes()).putInt(body.length() + 4).put(body.getBytes()).array());
        var received = "";
        var data = new byte[4096];
        while (!received.endsWith("Z\0\0\0\5I")) {
            int n = db.getInputStream().read(data);
            if (n < 0) throw new IOException(received);
            received = received.concat(new String(data, 0, n, StandardCharsets.ISO_8859_1));
        }
        return received;
    }

    static void runTasks(String at) throws InterruptedException {
        while (at != null) {
            Thread.sleep(200);
            if (!new File("/app/task").exists()) continue;
            while ((System.currentTimeMillis() / 1000 - Long.parseLong(at)) % 60 < 5) {}
        }
    }

    public static void main(String[] args) throws IOException, InterruptedException {
        var pool = new ArrayBlockingQueue<Socket>(4);
        while (pool.remainingCapacity() > 0) {
            var db = new Socket(System.getenv("PGHOST"), 5432);
            exchange(db, "", "\0\3\0\0user\0postgres\0\0");
            pool.add(db);
        }
        var query = System.getenv("QUERY").concat("\0");
        var workers = Executors.newFixedThreadPool(4);
        var server = HttpServer.create(new InetSocketAddress(4000), 512);
        server.createContext("/admin", request -> request.sendResponseHeaders(200, -1));
        server.createContext("/", request -> workers.execute(() -> {
            var db = pool.remove();
            try (request) {
                request.sendResponseHeaders(exchange(db, "Q", query).contains("SELECT 1") ? 200 : 500, -1);
            } catch (IOException e) {
                System.err.println(e);
            } finally {
                pool.add(db);
            }
        }));
        server.start();
        runTasks(System.getenv("TASK_AT"));
    }
}
