// Functions of the Knative Lambda runtime. To update this file, run `kn-lambda init . --update`.
// It is CommonJS, so that both `import` and `require` can load it.

exports.emit = async function emit(type, data, attributes) {
  if (!globalThis.knLambda) {
    throw new Error(`cannot publish ${type} outside of a function; use \`kn-lambda dev\`, or createContext in a unit test`);
  }
  return globalThis.knLambda.emit(type, data, attributes);
};
