import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'
import type { Plugin } from 'vite'
import { packageRoot } from './package-root.ts'

/*
 * Tests get the sources compiled, and Node itself loads them. Where vitest does, it takes a minute to translate them, and each use of an
 * imported name is a call of a getter.
 */

const FOLDERS = ['src', 'bin', 'bench', 'scripts', 'test']
const PREFIX = 'millrace-compiled-'
const IMPORT_OF_A_SOURCE =
  /((?:^import |^(?:import |export |\}).*from |\bawait import\(|= import\()"\.[^"]*)\.ts"/gm

/** Before all tests: compiles the sources as they are now. Each still takes itself for the file that it was made of. */
export default async function setup(): Promise<() => void> {
  const outdir = mkdtempSync(join(tmpdir(), PREFIX))
  const { outputFiles } = await build({
    absWorkingDir: packageRoot,
    entryPoints: FOLDERS.map((folder) => `${folder}/**/*.ts`),
    outbase: '.',
    outdir,
    format: 'esm',
    target: 'node20',
    sourcemap: 'inline',
    sourcesContent: false,
    write: false,
  })
  for (const { path, text } of outputFiles) {
    if (path.endsWith('.test.js')) continue
    const source = pathToFileURL(join(packageRoot, relative(outdir, path).replace(/js$/, 'ts')))
    mkdirSync(dirname(path), { recursive: true })
    const code = text.replace(IMPORT_OF_A_SOURCE, '$1.js"')
    writeFileSync(path, `import.meta.url = ${JSON.stringify(source)};${code}`)
  }
  for (const name of ['node_modules', 'package.json'])
    symlinkSync(join(packageRoot, name), join(outdir, name))
  process.env.MILLRACE_COMPILED = outdir
  return () => rmSync(outdir, { recursive: true })
}

/** Leads what a test imports to the compiled file, and leaves that to Node. */
export const COMPILED_SOURCES: Plugin = {
  name: 'compiled sources',
  enforce: 'pre',
  config: () => ({
    test: {
      globalSetup: ['test/support/compiled-sources.ts'],
      execArgv: ['--enable-source-maps'],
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
