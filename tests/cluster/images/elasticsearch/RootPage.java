import java.util.List;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.elasticsearch.Build;
import org.elasticsearch.client.internal.node.NodeClient;
import org.elasticsearch.cluster.metadata.IndexNameExpressionResolver;
import org.elasticsearch.cluster.node.DiscoveryNodes;
import org.elasticsearch.common.io.stream.NamedWriteableRegistry;
import org.elasticsearch.common.settings.*;
import org.elasticsearch.features.NodeFeature;
import org.elasticsearch.plugins.ActionPlugin;
import org.elasticsearch.plugins.Plugin;
import org.elasticsearch.rest.*;

/** Answers {@code GET /} with the documented fields. The minimal distribution lacks the module rest-root. */
public final class RootPage extends Plugin implements ActionPlugin, RestHandler {
  private PluginServices services;

  @Override
  public List<?> createComponents(PluginServices services) {
    this.services = services;
    return List.of();
  }

  @Override
  public List<RestHandler> getRestHandlers(
      Settings settings, NamedWriteableRegistry registry, RestController controller, ClusterSettings ofCluster,
      IndexScopedSettings ofIndices, SettingsFilter filter, IndexNameExpressionResolver resolver, Supplier<DiscoveryNodes> nodes,
      Predicate<NodeFeature> features) {
    return List.of(this);
  }

  @Override
  public List<Route> routes() {
    return List.of(new Route(RestRequest.Method.GET, "/"));
  }

  @Override
  public void handleRequest(RestRequest request, RestChannel channel, NodeClient client) throws Exception {
    var cluster = services.clusterService();
    var page = channel.newBuilder().startObject()
        .field("name", cluster.getNodeName())
        .field("cluster_name", cluster.getClusterName().value())
        .field("cluster_uuid", cluster.state().metadata().clusterUUID())
        .startObject("version").field("number", Build.current().version()).endObject()
        .endObject();
    channel.sendResponse(new RestResponse(RestStatus.OK, page));
  }
}
