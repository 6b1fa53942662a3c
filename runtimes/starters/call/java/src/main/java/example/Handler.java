package example;

import com.amazonaws.services.lambda.runtime.Context;
import com.amazonaws.services.lambda.runtime.RequestHandler;
import java.util.Map;

/** Returns a greeting for the name in the event. */
public class Handler implements RequestHandler<Map<String, Object>, Map<String, String>> {
    @Override
    public Map<String, String> handleRequest(Map<String, Object> event, Context context) {
        Object name = event.getOrDefault("name", "world");
        System.out.println("greeting " + name);
        return Map.of("greeting", "Hello, " + name + "!");
    }
}
