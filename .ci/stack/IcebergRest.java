import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.ee10.servlet.ServletHolder;
import org.eclipse.jetty.server.Server;

/**
 * IcebergRest PORT DIRECTORY serves Iceberg's own REST servlet on 127.0.0.1, with its database in the directory. Tables may be in
 * directories, or in the S3 service that the AWS_ variables name.
 */
public class IcebergRest {
  public static void main(String[] args) throws Exception {
    Map<String, String> properties = new HashMap<>();
    properties.put("uri", "jdbc:sqlite:" + args[1] + "/catalog.db");
    properties.put("clients", "1"); // SQLite has one writer.
    properties.put("jdbc.schema-version", "V1");
    properties.put("warehouse", "file://" + args[1] + "/warehouse");
    properties.put("io-impl", "org.apache.iceberg.io.ResolvingFileIO");
    String endpoint = System.getenv("AWS_ENDPOINT_URL");
    if (endpoint != null) {
      properties.put("s3.endpoint", endpoint);
      properties.put("s3.path-style-access", "true");
    }
    JdbcCatalog catalog = new JdbcCatalog();
    catalog.setConf(new Configuration());
    catalog.initialize("test", properties);

    ServletContextHandler handler = new ServletContextHandler();
    handler.addServlet(new ServletHolder(new RESTCatalogServlet(new RESTCatalogAdapter(catalog))), "/*");
    Server server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])));
    server.setHandler(handler);
    server.start();
    server.join();
  }
}
