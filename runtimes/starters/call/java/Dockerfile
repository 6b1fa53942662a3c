FROM public.ecr.aws/docker/library/maven:3-eclipse-temurin-21 AS build
WORKDIR /build
# The packages are downloaded first, so that a change of the code finds them in the layer cache.
COPY pom.xml ./
RUN mvn -B -q package
COPY src src
RUN mvn -B -q package

FROM public.ecr.aws/docker/library/eclipse-temurin:21-jre
WORKDIR /app
COPY --from=build /build/target/lib lib
COPY --from=build /build/target/function.jar ./
# The options shorten cold starts. The last argument is the handler's class.
CMD ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", "function.jar", "example.Handler"]
