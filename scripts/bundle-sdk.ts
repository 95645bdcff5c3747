import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type BuildOptions, build } from 'esbuild'

const reexport = (path: string): Buffer => Buffer.from(`export * from './${path}'\n`)

/**
 * Bundles the compiled JavaScript SDK, and returns its files by name. On Node.js, the ES module re-exports the
 * CommonJS bundle, so that `import` and `require` share the error classes (ADR 68).
 */
export async function bundleSdk(root: string): Promise<Map<string, Buffer>> {
  async function bundle(entry: string, packages: readonly string[], options: BuildOptions): Promise<Buffer> {
    let licenses = ''
    for (const name of packages)
      licenses += `/*! Includes ${name}:\n${await readFile(join(root, 'node_modules', name, 'LICENSE'))}*/\n`
    const { outputFiles } = await build({
      ...options,
      absWorkingDir: root,
      entryPoints: [`dist/sdk/javascript/src/${entry}`],
      bundle: true,
      write: false,
      banner: { js: licenses },
      logLevel: 'warning',
    })
    return Buffer.from(outputFiles[0]!.contents)
  }
  const [browser, node] = await Promise.all([
    bundle('client.js', ['openapi-fetch'], { platform: 'browser', target: 'es2022', format: 'esm' }),
    bundle('node-client.js', ['openapi-fetch', 'undici'], {
      platform: 'node',
      target: 'node20',
      format: 'cjs',
      external: ['@opentelemetry/api'],
    }),
  ])
  return new Map([
    ['client.js', browser],
    ['node-client.cjs', node],
    ['node-client.js', reexport('node-client.cjs')],
  ])
}

/** Converts the SDK's declaration files to CommonJS, and adds re-exports for its two ES modules. */
export function sdkDeclarations(declarations: ReadonlyMap<string, Buffer>): Map<string, Buffer> {
  const files = new Map(['client', 'node-client'].map((name) => [`${name}.d.ts`, reexport(`${name}.cjs`)]))
  for (const [path, contents] of declarations)
    files.set(
      path.replace(/ts$/, 'cts'),
      Buffer.from(contents.toString().replaceAll(/\.ts(?=['"])/g, '.cjs')),
    )
  return files
}
