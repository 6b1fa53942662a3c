'use strict';
// Measures how long the function's code takes to load each package while an instance starts.
// runtimes/python/wrapper/import_times.py explains what is counted, and how a project's own server reports it.
//
// Only what the CommonJS loader loads is measured. Hooks for `import` would slow down every start.

const fs = require('node:fs');
const Module = require('node:module');
const { tmpdir } = require('node:os');
const path = require('node:path');

const FILE_VARIABLE = 'KNATIVE_LAMBDA_IMPORT_TIMES';
const PACKAGE = /\/node_modules\/((?:@[^/]+\/)?[^./][^/]*)\//; // skips pnpm's folder `.pnpm`

/** The imports of this instance's start, as [package, milliseconds]. A package can occur several times. */
const measured = [];

/** Call `report` with each package that is loaded from outside of all packages. Return the function that stops it. */
function startTiming(report) {
  const original = Module.prototype.load;
  let isTiming = true;
  function load(file) {
    // A main module such as ts-node would include the whole project.
    const name = isTiming && this.id !== '.' && PACKAGE.exec(file)?.[1];
    if (!name) return original.call(this, file);
    const beganAt = performance.now();
    isTiming = false;
    try {
      return original.call(this, file);
    } finally {
      isTiming = true;
      report([name, performance.now() - beganAt]);
    }
  }
  Module.prototype.load = load;
  return () => {
    isTiming = false;
    if (Module.prototype.load === load) Module.prototype.load = original; // a package may have wrapped it again
  };
}

/** Append this process's imports to the file of `collectFromChildren`, until that is deleted. */
function reportToFile(file) {
  const stop = startTiming(([name, ms]) => {
    try {
      fs.writeFileSync(file, `${name} ${ms}\n`, { flag: fs.constants.O_WRONLY | fs.constants.O_APPEND });
    } catch {
      stop();
    }
  });
}

/** Call `start` with the variables that make child processes report their imports. Add those to `measured`. */
async function collectFromChildren(start) {
  const file = path.join(tmpdir(), `.knative-lambda-imports-${crypto.randomUUID()}`);
  ignoreErrors(() => fs.writeFileSync(file, '', { flag: 'wx' }));
  try {
    return await start({ [FILE_VARIABLE]: file });
  } finally {
    ignoreErrors(() => {
      const text = fs.readFileSync(file, 'utf8');
      fs.unlinkSync(file);
      for (const [, name, ms] of text.matchAll(/^(\S+) ([\d.]+)$/gm)) measured.push([name, Number(ms)]);
    });
  }
}

function ignoreErrors(accessFile) {
  try {
    accessFile();
  } catch {
    // Without a writable folder, the imports are unknown.
  }
}

module.exports = { FILE_VARIABLE, collectFromChildren, measured, reportToFile, startTiming };
