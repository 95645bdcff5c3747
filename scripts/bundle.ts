import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { joinedProgram } from './joined-program.ts'

/**
 * Joins the compiled modules of the command line and of the library into a few files. Node resolves, reads and links each
 * module by itself, a few hundred of them at every start: joined, a broker answers about 100 ms earlier
 * (docs/internals/adr/0007-one-file-to-start.md). The code stays readable, with its names and lines, and packages stay where they are.
 * Beside them goes what declares the library's types, and no more: this is what the package holds.
 *
 *     node dist/scripts/bundle.js
 */
const dist = join(dirname(fileURLToPath(import.meta.url)), '..')

const outputFiles = await joinedProgram(dist)
// A page loads it as it is: one file, without packages, and with the licence of the one that it holds.
const license = await readFile(join(dist, '../node_modules/openapi-fetch/LICENSE'), 'utf8')
const client = await build({
  entryPoints: { client: join(dist, 'src/http-client/client.js') },
  outdir: join(dist, 'bundle'),
  bundle: true,
  write: false,
  platform: 'browser',
  target: 'es2022',
  format: 'esm',
  banner: { js: `/* Holds openapi-fetch:\n${license}*/` },
  logLevel: 'warning',
})
const bundle = new Map(
  [...outputFiles, ...client.outputFiles].map(({ path, text }) => [path, oneByteText(text)]),
)
// Swagger UI for /docs. Copying these files (2 MB) spares users the whole package (13 MB) and its telemetry dependency.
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
await replaceFolder(join(dist, 'bundle'), bundle)
await replaceFolder(
  join(dist, 'types'),
  await declarationsFrom('index.d.ts', 'consumer/consumer.d.ts', 'http-client/client.d.ts'),
)

/**
 * The text without characters beyond Latin-1, which esbuild leaves in comments alone: for one of them V8 keeps all of a file in two bytes for each
 * character.
 */
function oneByteText(text: string): Buffer {
  return Buffer.from(text.replaceAll(/[^\0-\xff]/g, '-'))
}

/** The declarations that these need, themselves among them, where they are to be. */
async function declarationsFrom(...entries: readonly string[]): Promise<Map<string, Buffer>> {
  const found = new Map<string, Buffer>()
  const open = entries.map((entry) => join(dist, 'types', entry))
  for (let path = open.pop(); path !== undefined; path = open.pop()) {
    if (found.has(path)) continue
    const contents = await readFile(path.replace(join(dist, 'types'), join(dist, 'src')))
    found.set(path, contents)
    for (const [, specifier] of contents.toString().matchAll(/\b(?:from |import\()['"](\.[^'"]+)\.ts['"]/g))
      open.push(join(dirname(path), `${specifier}.d.ts`))
  }
  return found
}

/** Makes these the files of a folder. What is the same is left alone. */
async function replaceFolder(folder: string, files: ReadonlyMap<string, Buffer>): Promise<void> {
  for (const [path, contents] of files) {
    const present = await readFile(path).catch(() => null)
    if (present?.equals(contents)) continue
    await mkdir(dirname(path), { recursive: true })
    await writeFile(path, contents)
  }
  // Last, and only what is of an earlier build: a process that runs meanwhile still finds what it has yet to load.
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    if (entry.isFile() && !files.has(path)) await rm(path)
  }
}
