import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The directory of package.json, whether this runs from the source or from dist/. */
export const packageRoot = findRoot(dirname(fileURLToPath(import.meta.url)))

/** Returns the path of a file in dist/. Throws if it has not been built. */
export function builtFile(path: string): string {
  const file = join(packageRoot, 'dist', path)
  if (!existsSync(file)) throw new Error(`dist/${path} is missing: run npm run build`)
  return file
}

function findRoot(directory: string): string {
  if (existsSync(join(directory, 'package.json'))) return directory
  const parent = dirname(directory)
  if (parent === directory) throw new Error('no package.json found in any parent directory')
  return findRoot(parent)
}
