import { readFileSync, realpathSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { build, type OutputFile, type Plugin } from 'esbuild'

/**
 * Loads the packages that every broker needs through `require`. Importing them instead costs 1 MiB of
 * resident memory (ADR 55).
 */
const requireStartupPackages: Plugin = {
  name: 'require-startup-packages',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^(commander|msgpackr)$/ }, ({ path }) => ({ path, namespace: 'required' }))
    onLoad({ filter: /./, namespace: 'required' }, ({ path }) => {
      const names = Object.keys(createRequire(import.meta.url)(path))
      const contents = `import { createRequire } from 'node:module'
        export const { ${names.join()} } = createRequire(import.meta.url)('${path}')`
      return { contents }
    })
  },
}

/** Matches a relative import in compiled code. The first group is set if it is dynamic. */
const IMPORT = /(?:^(?:import|export) .* from |\b(import\())["'](\.[^"']+\.js)["']/gm

/** Returns the modules that `roots` can load without `excluded`, and those of them that an `import()` names. */
function reachableFrom(roots: readonly string[], excluded?: string) {
  const modules = new Set(roots)
  const lazy = new Set<string>()
  for (const importer of modules)
    for (const [, isDynamic, specifier] of readFileSync(importer, 'utf8').matchAll(IMPORT)) {
      const path = join(dirname(importer), specifier!)
      if (path !== excluded) modules.add(path)
      if (isDynamic) lazy.add(path)
    }
  return { modules, lazy }
}

/**
 * Keeps the code of `core` in few files (ADR 55). esbuild writes one file for each combination of lazy modules that
 * share code. A module that loads only after `core` can import all of it at no cost, and then causes no split.
 */
function keepTogether(core: string, entryPoints: readonly string[]): Plugin {
  const independent = reachableFrom(entryPoints, core).modules
  const dependents = [...reachableFrom([core]).lazy].filter((path) => !independent.has(path))
  return {
    name: 'keep-together',
    setup({ onLoad }) {
      onLoad({ filter: new RegExp(dependents.map((path) => basename(path)).join('|')) }, ({ path }) =>
        dependents.includes(path)
          ? { contents: `import ${JSON.stringify(core)}\n${readFileSync(path, 'utf8')}` }
          : null,
      )
    },
  }
}

/**
 * Bundles the compiled CLI and library in `directory`. Returns the files for its `bundle/` folder
 * without writing them.
 */
export async function bundleProgram(directory: string): Promise<readonly OutputFile[]> {
  // esbuild passes real paths to plugins.
  const buildDirectory = realpathSync(directory)
  const entryPoints = {
    millrace: join(buildDirectory, 'bin/millrace.js'),
    index: join(buildDirectory, 'src/index.js'),
    consumer: join(buildDirectory, 'src/kafka-client/retries/consumer.js'),
    // Workers are loaded by file name, relative to the module that starts them.
    'batch-worker': join(buildDirectory, 'src/broker/partition/batch-worker.js'),
    'write-worker': join(buildDirectory, 'src/storage/files/write-worker.js'),
    'password-worker': join(buildDirectory, 'src/security/users/password-worker.js'),
    'supervised-broker': join(buildDirectory, 'src/cli/start/supervisor/supervised-broker.js'),
  }
  const broker = join(buildDirectory, 'src/broker/startup/broker.js')
  const { outputFiles } = await build({
    entryPoints,
    outdir: join(buildDirectory, 'bundle'),
    bundle: true,
    splitting: true,
    write: false,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    packages: 'external',
    // V8 keeps the source of every loaded file in memory. Names and short lines keep stack traces usable.
    minifyWhitespace: true,
    lineLimit: 160,
    plugins: [requireStartupPackages, keepTogether(broker, Object.values(entryPoints))],
    legalComments: 'none',
    logLevel: 'warning',
  })
  return outputFiles
}
