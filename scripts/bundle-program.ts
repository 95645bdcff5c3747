import { createRequire } from 'node:module'
import { join } from 'node:path'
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

/**
 * Bundles the compiled CLI and library in `buildDirectory`. Returns the files for its `bundle/` folder
 * without writing them.
 */
export async function bundleProgram(buildDirectory: string): Promise<readonly OutputFile[]> {
  const { outputFiles } = await build({
    entryPoints: {
      millrace: join(buildDirectory, 'bin/millrace.js'),
      index: join(buildDirectory, 'src/index.js'),
      consumer: join(buildDirectory, 'src/kafka-client/retries/consumer.js'),
      // Workers are loaded by file name, relative to the module that starts them.
      'batch-worker': join(buildDirectory, 'src/broker/partition/batch-worker.js'),
      'password-worker': join(buildDirectory, 'src/security/users/password-worker.js'),
      'supervised-broker': join(buildDirectory, 'src/cli/start/supervisor/supervised-broker.js'),
    },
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
    plugins: [requireStartupPackages],
    legalComments: 'none',
    logLevel: 'warning',
  })
  return outputFiles
}
