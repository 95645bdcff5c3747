import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import type { Plugin } from 'vite'
import { packageRoot } from './package-root.ts'

/*
 * Precompiles the sources so that Node loads them directly. Vitest's loader takes a minute to transform them,
 * and turns every use of an import into a getter call.
 */

const FOLDERS = ['src', 'sdk/javascript/src', 'bin', 'bench', 'scripts', 'test']
const PREFIX = 'millrace-compiled-'
const SOURCE_IMPORT =
  /((?:^import |^(?:import |export |\}).*from |\bawait import\(|=>? import\()"\.[^"]*)\.ts"/gm

/** Vitest global setup that compiles the sources. Each module keeps the URL of its source file. */
export default async function setup(): Promise<() => void> {
  // Vitest runs a global setup once for each project.
  if (process.env.MILLRACE_COMPILED !== undefined) return () => {}
  const outdir = mkdtempSync(join(tmpdir(), PREFIX))
  // esbuild takes 40 % less time if it collects garbage less often.
  process.env['GOGC'] ??= '400'
  const { outputFiles } = await build({
    absWorkingDir: packageRoot,
    entryPoints: FOLDERS.flatMap((folder) =>
      readdirSync(join(packageRoot, folder), { recursive: true }).map((name) => `${folder}/${name}`),
    ).filter((path) => /(?<!\.test)\.ts$/.test(path)),
    outbase: '.',
    outdir,
    format: 'esm',
    target: 'node20',
    sourcemap: 'inline',
    sourcesContent: false,
    write: false,
  })
  for (const { path, text } of outputFiles) {
    const source = pathToFileURL(join(packageRoot, relative(outdir, path).replace(/js$/, 'ts')))
    mkdirSync(dirname(path), { recursive: true })
    const code = text.replace(SOURCE_IMPORT, '$1.js"')
    writeFileSync(path, `import.meta.url = ${JSON.stringify(source)};${code}`)
  }
  for (const name of ['node_modules', 'package.json'])
    symlinkSync(join(packageRoot, name), join(outdir, name))
  process.env.MILLRACE_COMPILED = outdir
  return () => rmSync(outdir, { recursive: true })
}

/** Vite plugin that resolves a test's imports to the compiled files, and externalizes them. */
export const COMPILED_SOURCES: Plugin = {
  name: 'compiled sources',
  enforce: 'pre',
  config: () => ({
    test: {
      globalSetup: ['test/support/runtime/compiled-sources.ts'],
      server: { deps: { external: [new RegExp(`/${PREFIX}`)] } },
    },
  }),
  resolveId(specifier, importer) {
    const outdir = process.env.MILLRACE_COMPILED
    if (outdir === undefined || importer === undefined || !/^\..*\.ts$/.test(specifier)) return null
    const source = relative(packageRoot, resolve(dirname(importer), specifier))
    const compiled = join(outdir, source.replace(/ts$/, 'js'))
    return existsSync(compiled) ? compiled : null
  },
}
