import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)

/** Returns a `require` function that behaves as if the named packages were not installed. */
export function loadPackagesExcept(...missing: readonly string[]): (name: string) => unknown {
  return (name) => {
    if (missing.includes(name)) throw new Error(`Cannot find module '${name}'\nRequire stack: ...`)
    return require(name)
  }
}
