import { readFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

/** The limit for the total gzipped size of the files that a browser loads. */
const GZIPPED_BYTES_MAX = 200_000

/**
 * Builds the web console. Returns its files by name; scripts and styles have a content hash in their names.
 * @throws Error if the files exceed the size limit
 */
export async function bundleConsole(root: string): Promise<Map<string, Buffer>> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['src/console/main.tsx', 'src/console/icon.svg'],
    entryNames: '[name]-[hash]',
    loader: { '.svg': 'copy' },
    outdir: 'dist',
    bundle: true,
    minify: true,
    metafile: true,
    write: false,
    format: 'esm',
    target: ['chrome120', 'firefox124', 'safari17.4'],
    logLevel: 'warning',
  })
  const files = new Map<string, Buffer>(
    outputFiles.map(({ path, contents }) => [basename(path), Buffer.from(contents)]),
  )
  const urlOf = (extension: string) => `assets/${[...files.keys()].find((name) => name.endsWith(extension))}`
  files.set('index.html', Buffer.from(pageHtml(urlOf)))
  const bytes = [...files.values()].reduce((sum, contents) => sum + gzipSync(contents).length, 0)
  if (bytes > GZIPPED_BYTES_MAX)
    throw new Error(`the console is ${bytes} bytes gzipped; the limit is ${GZIPPED_BYTES_MAX}`)
  return files.set('LICENSES.txt', await collectLicenses(root, Object.keys(metafile.inputs)))
}

function pageHtml(urlOf: (extension: string) => string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Millrace</title>
<link rel="icon" href="${urlOf('.svg')}">
<link rel="stylesheet" href="${urlOf('.css')}">
<script type="module" src="${urlOf('.js')}"></script>
<noscript>The Millrace console needs JavaScript.</noscript>
</html>
`
}

async function collectLicenses(root: string, inputs: readonly string[]): Promise<Buffer> {
  const names = new Set(inputs.flatMap((path) => /node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []))
  const texts = [...names].map(
    async (name) => `${name}\n\n${await readFile(join(root, 'node_modules', name, 'LICENSE'))}`,
  )
  return Buffer.from((await Promise.all(texts)).join('\n\n'))
}
