import { join } from 'node:path'
import { build, type OutputFile } from 'esbuild'

/**
 * Bundles the compiled CLI and library in `buildDirectory`. Returns the files for its `bundle/` folder
 * without writing them.
 */
export async function bundleProgram(buildDirectory: string): Promise<readonly OutputFile[]> {
  const { outputFiles } = await build({
    entryPoints: {
      millrace: join(buildDirectory, 'bin/millrace.js'),
      index: join(buildDirectory, 'src/index.js'),
      consumer: join(buildDirectory, 'src/sdk/consumer/consumer.js'),
      // Workers are loaded by file name, relative to the module that starts them.
      'batch-worker': join(buildDirectory, 'src/broker/partition/batch-worker.js'),
      'password-worker': join(buildDirectory, 'src/security/users/password-worker.js'),
    },
    outdir: join(buildDirectory, 'bundle'),
    bundle: true,
    splitting: true,
    write: false,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    packages: 'external',
    legalComments: 'none',
    logLevel: 'warning',
  })
  return outputFiles
}
