import { readFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import { join } from 'node:path'
import { type BuildOptions, build, type Plugin, transform } from 'esbuild'
import { bundledLicenses } from './bundled-licenses.ts'

const reexport = (path: string): Buffer => Buffer.from(`export * from './${path}'\n`)

/** Replaces `require`, which throws once an application has bundled the SDK into an ES module. */
const LOAD_BUILTIN = `
function loadBuiltin(id) {
  if (!process.getBuiltinModule) return module.require(id);
  const builtin = process.getBuiltinModule(id);
  if (builtin) return builtin;
  throw Object.assign(new Error("No such built-in module: " + id), { code: "ERR_UNKNOWN_BUILTIN_MODULE" });
}
`

/**
 * Makes undici and ws import the globals of Node.js that Jest's jsdom environment removes or replaces. Also drops
 * their comments, which are a tenth of the bundle.
 */
const IMPORT_GLOBALS: Plugin = {
  name: 'import-globals',
  setup(build) {
    build.onLoad({ filter: /node_modules\/(undici|ws)\/.*\.js$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8')
      const imports = Object.entries({
        'node:timers': /\b(set|clear)(Timeout|Immediate)\(/g,
        'node:util': /(?<=new )Text(De|En)coder\(/g,
      }).flatMap(([module, calls]) =>
        [...new Set(source.match(calls))].map(
          (call) => `\nvar { ${call.slice(0, -1)} } = require('${module}')`,
        ),
      )
      const extended = source.replace("'use strict'", (directive) => `${directive}${imports.join('')};`)
      return { contents: (await transform(extended, { minifyWhitespace: true })).code }
    })
  },
}

/** Gives the built-in modules that ws requires their `node:` prefix, by which `loadBuiltin` replaces the calls. */
const PREFIX_BUILTINS: Plugin = {
  name: 'prefix-builtins',
  setup: (build) =>
    build.onResolve({ filter: /^\w+$/ }, ({ path }) =>
      isBuiltin(path) ? { path: `node:${path}`, external: true } : null,
    ),
}

/**
 * Bundles the compiled JavaScript SDK, and returns its files by name. On Node.js, the ES module re-exports the
 * CommonJS bundle, so that `import` and `require` share the error classes (ADR 68).
 */
export async function bundleSdk(root: string): Promise<Map<string, Buffer>> {
  async function bundle(entry: string, options: BuildOptions): Promise<Buffer> {
    const { outputFiles, metafile } = await build({
      ...options,
      absWorkingDir: root,
      entryPoints: [`dist/sdk/javascript/src/${entry}`],
      bundle: true,
      write: false,
      metafile: true,
      logLevel: 'warning',
    })
    return Buffer.from(`/*!\n${bundledLicenses(root, metafile)}*/\n${outputFiles[0]!.text}`)
  }
  const [browser, node] = await Promise.all([
    bundle('client.js', { platform: 'browser', target: 'es2022', format: 'esm' }),
    bundle('node-client.js', {
      platform: 'node',
      target: 'node20',
      format: 'cjs',
      external: ['@opentelemetry/api'],
      // The optional native addons of ws.
      define: { 'process.env.WS_NO_BUFFER_UTIL': '"1"', 'process.env.WS_NO_UTF_8_VALIDATE': '"1"' },
      plugins: [IMPORT_GLOBALS, PREFIX_BUILTINS],
    }),
  ])
  return new Map([
    ['client.js', browser],
    [
      'node-client.cjs',
      Buffer.from(String(node).replace(/\brequire(?=\("node:)/g, 'loadBuiltin') + LOAD_BUILTIN),
    ],
    ['node-client.js', reexport('node-client.cjs')],
  ])
}

/** Returns the files of `millrace-client/nestjs`. Each format loads NestJS as an application in that format does. */
export async function compileNestModule(root: string): Promise<[string, Buffer][]> {
  const source = await readFile(join(root, 'dist/sdk/javascript/src/nestjs.js'), 'utf8')
  const { code } = await transform(source.replace('./node-client.js', './node-client.cjs'), { format: 'cjs' })
  return [
    ['nestjs.js', Buffer.from(source)],
    ['nestjs.cjs', Buffer.from(code)],
  ]
}

/** Converts the SDK's declaration files to CommonJS, and adds re-exports for its ES modules. */
export function sdkDeclarations(declarations: ReadonlyMap<string, Buffer>): Map<string, Buffer> {
  const files = new Map(
    ['client', 'node-client', 'nestjs'].map((name) => [`${name}.d.ts`, reexport(`${name}.cjs`)]),
  )
  for (const [path, contents] of declarations)
    files.set(
      path.replace(/ts$/, 'cts'),
      Buffer.from(contents.toString().replaceAll(/\.ts(?=['"])/g, '.cjs')),
    )
  return files
}
