import com.linecorp.armeria.common.SessionProtocol;
import com.linecorp.armeria.server.Server;
import com.linecorp.armeria.server.ServerPort;
import io.unitycatalog.server.UnityCatalogServer;
import java.lang.reflect.Field;
import java.net.InetSocketAddress;
import java.util.List;

/**
 * Unity PORT serves Unity Catalog on 127.0.0.1, with the settings in etc/conf of the working directory. The server has no setting for its
 * address, and would listen on all interfaces, so the address is replaced before it starts.
 */
public class Unity {
  public static void main(String[] args) throws Exception {
    int port = Integer.parseInt(args[0]);
    UnityCatalogServer unity = UnityCatalogServer.builder().port(port).build();

    Server server = (Server) field(unity, "server").get(unity);
    Object config = field(server.config(), "delegate").get(server.config());
    field(config, "ports").set(config, List.of(new ServerPort(new InetSocketAddress("127.0.0.1", port), SessionProtocol.HTTP)));
    if (!server.config().ports().stream().allMatch(p -> p.localAddress().getAddress().isLoopbackAddress())) {
      throw new IllegalStateException("the server would listen on " + server.config().ports());
    }

    unity.start();
    server.blockUntilShutdown();
  }

  private static Field field(Object owner, String name) throws Exception {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
