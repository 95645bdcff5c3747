import { dirname, join } from 'node:path'
import { build } from 'esbuild'
import { builtFile } from '../../../support/runtime/package-root.ts'

/**
 * Bundles the host program, as scripts/bundle.ts does for `millrace`, which halves the time of each restart.
 * Resolves to the entry point.
 */
export async function bundledHost(): Promise<string> {
  const program = builtFile('test/process/crash/service/word-count-broker-main.js')
  const outdir = join(dirname(program), 'bundle')
  await build({
    entryPoints: [program, builtFile('src/broker/partition/batch-worker.js')],
    entryNames: '[name]',
    outdir,
    bundle: true,
    splitting: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    packages: 'external',
    logLevel: 'warning',
  })
  return join(outdir, 'word-count-broker-main.js')
}
