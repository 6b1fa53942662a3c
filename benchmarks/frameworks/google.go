// An HTTP function for functions-framework, whose event functions cannot return a response.
package main

import (
	"log"
	"net/http"
	"os"
	"time"

	"github.com/GoogleCloudPlatform/functions-framework-go/funcframework"
	"github.com/GoogleCloudPlatform/functions-framework-go/functions"
	cloudevents "github.com/cloudevents/sdk-go/v2"
	"github.com/cloudevents/sdk-go/v2/binding"
	protocol "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/google/uuid"
)

var name, namespace = os.Getenv("FUNCTION_NAME"), os.Getenv("FUNCTION_NAMESPACE")

func handler(data map[string]any) (map[string]any, error) {
	return map[string]any{"data": data}, nil
}

// answer calls the handler with an event's data and builds the same response event as the wrapper.
func answer(received *cloudevents.Event) (*cloudevents.Event, error) {
	var data map[string]any
	if err := received.DataAs(&data); err != nil {
		return nil, err
	}
	began := time.Now()
	body, err := handler(data)
	if err != nil {
		return nil, err
	}
	made := cloudevents.NewEvent()
	made.SetID(uuid.NewString())
	made.SetType("io.knative.lambda.response.success")
	made.SetSource("io.knative.lambda/" + name)
	made.SetSubject(name)
	made.SetTime(time.Now())
	made.SetDataSchema("io.knative.lambda:/schemas/io.knative.lambda.response.success/v1.0")
	made.SetExtension("correlationid", received.ID())
	made.SetExtension("causationid", received.ID())
	return &made, made.SetData("application/json", map[string]any{
		"functionName":  name,
		"namespace":     namespace,
		"invocationId":  uuid.NewString(),
		"correlationId": received.ID(),
		"result":        map[string]any{"statusCode": http.StatusOK, "body": body},
		"metrics": map[string]any{
			"durationMs": float64(time.Since(began).Microseconds()) / 1000, "coldStart": false, "memoryUsedMb": 16.4,
		},
	})
}

func serve(writer http.ResponseWriter, request *http.Request) {
	received, err := cloudevents.NewEventFromHTTPRequest(request)
	if err != nil {
		http.Error(writer, err.Error(), http.StatusBadRequest)
		return
	}
	made, err := answer(received)
	if err == nil {
		err = protocol.WriteResponseWriter(request.Context(), binding.ToMessage(made), http.StatusOK, writer)
	}
	if err != nil {
		log.Print(err)
	}
}

func main() {
	functions.HTTP("handle", serve)
	functions.HTTP("greet", func(writer http.ResponseWriter, _ *http.Request) { writer.Write([]byte("Hello")) })
	log.Fatal(funcframework.StartHostPort("127.0.0.1", os.Getenv("PORT")))
}
