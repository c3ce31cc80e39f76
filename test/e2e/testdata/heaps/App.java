import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;

/** Computes for 5 ms per request, and caches the last 200 pages of 256 KiB. */
public class App {
    static int served;

    public static void main(String[] args) throws IOException {
        var pages = new byte[200][];
        var clock = ManagementFactory.getThreadMXBean();
        var server = HttpServer.create(new InetSocketAddress(4000), 512);
        server.createContext("/admin", request -> request.sendResponseHeaders(200, -1));
        server.createContext("/", request -> {
            long end = clock.getCurrentThreadCpuTime() + 5_000_000;
            pages[served++ % pages.length] = new byte[256 << 10];
            while (clock.getCurrentThreadCpuTime() < end) Thread.onSpinWait();
            request.sendResponseHeaders(200, -1);
        });
        server.start();
    }
}
