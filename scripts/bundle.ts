import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { bundleConsole } from './bundle-console.ts'
import { bundleProgram } from './bundle-program.ts'

/**
 * Builds the contents of the npm package: bundles of the CLI and the library, and the public type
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
const DEVELOPMENT_PACKAGES = Object.keys(manifest.devDependencies).filter(
  (name) => !(name in manifest.peerDependencies),
)

const outputFiles = await bundleProgram(dist)
// Browsers load the HTTP client directly, so it is one self-contained file that includes openapi-fetch and
// its licence.
const license = await readFile(join(dist, '../node_modules/openapi-fetch/LICENSE'), 'utf8')
const client = await build({
  entryPoints: { client: join(dist, 'sdk/javascript/src/client.js') },
  outdir: join(dist, 'bundle'),
  bundle: true,
  write: false,
  platform: 'browser',
  target: 'es2022',
  format: 'esm',
  banner: { js: `/* Holds openapi-fetch:\n${license}*/` },
  logLevel: 'warning',
})
// A separate build, so that the SDK shares no chunk with the broker.
const nodeClient = await build({
  entryPoints: [join(dist, 'sdk/javascript/src/node-client.js')],
  outdir: join(dist, 'bundle'),
  bundle: true,
  write: false,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  packages: 'external',
  logLevel: 'warning',
})
const bundle = new Map(
  [...outputFiles, ...client.outputFiles, ...nodeClient.outputFiles].map(({ path, text }) => [
    path,
    restrictToLatin1(text),
  ]),
)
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
  bundle.set(join(dist, 'bundle/swagger-ui', name), contents)
}
for (const [name, contents] of await bundleConsole(join(dist, '..')))
  bundle.set(join(dist, 'bundle/console', name), contents)
await replaceFolder(join(dist, 'bundle'), bundle)
await replaceFolder(
  join(dist, 'types'),
  await collectDeclarations(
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

/** Returns the entry declaration files and their transitive imports, keyed by output path. */
async function collectDeclarations(...entries: readonly string[]): Promise<Map<string, Buffer>> {
  const found = new Map<string, Buffer>()
  const pending = entries.map((entry) => join(dist, 'types', entry))
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    if (found.has(path)) continue
    const contents = await readFile(path.replace(join(dist, 'types'), dist))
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
  for (const [path, contents] of files) {
    const existing = await readFile(path).catch(() => null)
    if (existing?.equals(contents)) continue
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, contents)
  }
  // Delete stale files last, so that a running process can still load its modules during the build.
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    if (entry.isFile() && !files.has(path)) await rm(path)
  }
}
