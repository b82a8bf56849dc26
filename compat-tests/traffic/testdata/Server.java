import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;

/** A server that responds like the package testapp. */
public class Server {
    public static void main(String[] args) throws Exception {
        var env = System.getenv();
        if (env.get("FAULT").equals("starts-slowly")) {
            Thread.sleep(75_000);
        }

        var server = HttpServer.create(new InetSocketAddress(env.get("HOST"), Integer.parseInt(env.get("PORT0"))), 0);
        server.createContext("/", exchange -> {
            var body = env.get("VERSION") + " " + env.get("HOST") + " " + new String(exchange.getRequestBody().readAllBytes());
            var fails = env.get("FAULT").equals("fifth-fails") && Math.random() < 0.2;

            exchange.getResponseHeaders().set("App-Version", env.get("VERSION"));
            exchange.sendResponseHeaders(fails ? 500 : 200, body.length());
            exchange.getResponseBody().write(body.getBytes());
            exchange.close();
        });
        server.start();
    }
}
