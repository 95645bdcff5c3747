import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleConsole } from './bundle-console.ts'
import { bundleProgram } from './bundle-program.ts'
import { bundleSdk, compileNestModule, sdkDeclarations } from './bundle-sdk.ts'

/**
 * Builds the contents of the npm packages: bundles of the CLI, the library and the SDK, and the public type
 * declarations.
 *
 * Bundling saves Node from loading hundreds of modules, which speeds up startup by about 100 ms
 * (docs/internals/adr/0007-bundle-for-fast-startup.md). Names are not minified, and dependencies stay
 * external.
 *
 *     node dist/scripts/bundle.js
 */
const dist = join(dirname(fileURLToPath(import.meta.url)), '..')

const manifest = JSON.parse(await readFile(join(dist, '../package.json'), 'utf8'))
/** The packages that users do not have, so that the published declarations must not import them. */
const DEVELOPMENT_PACKAGES = Object.keys(manifest.devDependencies)

const sdk = await bundleSdk(join(dist, '..'))
const sdkTypes = sdkDeclarations(
  await collectDeclarations(join(dist, 'sdk/javascript/src'), 'node-client.d.ts', 'nestjs.d.ts'),
)
const nestModule = await compileNestModule(join(dist, '..'))
await replaceFolder(join(dist, '../sdk/javascript/dist'), new Map([...sdk, ...nestModule, ...sdkTypes]))

// The broker's package exports the same SDK files as `millrace/client`.
const bundle = new Map(sdk)
for (const { path, text } of await bundleProgram(dist)) bundle.set(basename(path), restrictToLatin1(text))
// Swagger UI for /docs. Copying these files (2 MB) spares users the whole package (13 MB) and its telemetry
// dependency.
const SWAGGER_UI = [
  'swagger-ui-bundle.js',
  'swagger-ui-bundle.js.LICENSE.txt',
  'swagger-ui.css',
  'LICENSE',
  'NOTICE',
]
for (const name of SWAGGER_UI) {
  const contents = await readFile(join(dist, '../node_modules/swagger-ui-dist', name))
  bundle.set(join('swagger-ui', name), contents)
}
for (const application of ['console', 'portal'] as const)
  for (const [name, contents] of await bundleConsole(join(dist, '..'), application))
    bundle.set(join(application, name), contents)
await replaceFolder(join(dist, 'bundle'), bundle)
await replaceFolder(
  join(dist, 'types'),
  await collectDeclarations(
    dist,
    'src/index.d.ts',
    'src/kafka-client/retries/consumer.d.ts',
    'sdk/javascript/src/node-client.d.ts',
  ),
)

/**
 * Replaces characters outside Latin-1, which esbuild leaves only in comments. A single one makes V8 store the
 * whole file with two bytes per character.
 */
function restrictToLatin1(text: string): Buffer {
  return Buffer.from(text.replaceAll(/[^\0-\xff]/g, '-'))
}

/** Returns the entry declaration files and their transitive imports, keyed by their path in `folder`. */
async function collectDeclarations(folder: string, ...pending: string[]): Promise<Map<string, Buffer>> {
  const found = new Map<string, Buffer>()
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    if (found.has(path)) continue
    const contents = await readFile(join(folder, path))
    found.set(path, contents)
    const unavailable = DEVELOPMENT_PACKAGES.find((name) =>
      new RegExp(`(?:from |import\\()['"]${name}['"/]`).test(contents.toString()),
    )
    if (unavailable !== undefined)
      throw new Error(`the public types in ${path} import the development dependency ${unavailable}`)
    for (const [, specifier] of contents.toString().matchAll(/\b(?:from |import\()['"](\.[^'"]+)\.ts['"]/g))
      pending.push(join(dirname(path), `${specifier}.d.ts`))
  }
  return found
}

/** Replaces the contents of a folder with `files`, without rewriting unchanged files. */
async function replaceFolder(folder: string, files: ReadonlyMap<string, Buffer>): Promise<void> {
  for (const [name, contents] of files) {
    const path = join(folder, name)
    const existing = await readFile(path).catch(() => null)
    if (existing?.equals(contents)) continue
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, contents)
  }
  // Delete stale files last, so that a running process can still load its modules during the build.
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    if (entry.isFile() && !files.has(relative(folder, path))) await rm(path)
  }
}
