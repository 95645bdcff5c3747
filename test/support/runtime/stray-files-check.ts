import { readdirSync } from 'node:fs'
import { packageRoot } from './package-root.ts'

/** Vitest global setup. Its teardown fails the run if a test left files in the repository root. */
export default function setup(): () => void {
  const before = new Set(readdirSync(packageRoot))
  return () => {
    const strayFiles = readdirSync(packageRoot).filter((name) => !before.has(name))
    if (strayFiles.length === 0) return
    console.error(`tests have left ${strayFiles.join(', ')} in ${packageRoot}`)
    process.exitCode = 1
  }
}
