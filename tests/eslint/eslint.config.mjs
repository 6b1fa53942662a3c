// ESLint's recommended rules for all JavaScript in the repository. `make lint-js` runs it from the repository's root.
import js from "@eslint/js";
import globals from "globals";

const CONSOLE = "service/console/static/**";

export default [
  // Replay tests patch these functions by exact text.
  { ignores: [".venv*/", ".local/", "site/", "tests/trials/functions/"] },
  js.configs.recommended,
  // Handlers in examples and templates declare their parameters to show the signature.
  { files: ["examples/**", "runtimes/starters/**"], rules: { "no-unused-vars": ["error", { args: "none" }] } },
  { ignores: [CONSOLE], languageOptions: { globals: globals.node } },
  { files: ["runtimes/nodejs/wrapper/*.js"], languageOptions: { sourceType: "commonjs" } },
  { files: [CONSOLE], languageOptions: { globals: globals.browser } },
];
