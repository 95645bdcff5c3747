import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { chmod, mkdir, mkdtemp, realpath, rename } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

const CACHE = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'millrace-systemd')
const BUILD = { timeoutMs: 1_200_000 }

/** Returns a directory of the cache. `build` fills it once for each `key`. */
async function cached(name: string, key: string, build: (layer: string) => Promise<void>): Promise<string> {
  const layer = join(CACHE, `${name}-${createHash('sha256').update(key).digest('hex').slice(0, 12)}`)
  if (existsSync(layer)) return layer
  // The layers hold setuid programs and SSH keys.
  await mkdir(CACHE, { recursive: true, mode: 0o700 })
  const unfinished = await mkdtemp(`${layer}.`)
  try {
    await chmod(unfinished, 0o755)
    await build(unfinished)
    if (!existsSync(layer)) await rename(unfinished, layer)
  } finally {
    await run('rm', ['-rf', '--one-file-system', unfinished], BUILD)
  }
  return layer
}

/** The Debian system of build-root.sh. The first call takes several minutes. */
export async function debianLayer(): Promise<string> {
  const script = join(packageRoot, 'test/deploy/systemd/build-root.sh')
  return await cached('debian', readFileSync(script, 'utf8'), async (layer) => {
    await run('unshare', ['--mount', '--pid', '--fork', '--kill-child', 'sh', script, layer], BUILD)
  })
}

/**
 * This machine's Node.js and npm, with a cache from which npm can install `tarballs` and the versions in the lock
 * file. The hosts have no route to a registry.
 */
export async function nodeLayer(tarballs: readonly string[]): Promise<string> {
  const manifests = await Promise.all(
    tarballs.map((file) => run('tar', ['-xzOf', file, 'package/package.json'])),
  )
  const key =
    process.version +
    readFileSync(join(packageRoot, 'package-lock.json'), 'utf8') +
    manifests.map(({ stdout }) => stdout).join()
  return await cached('node', key, async (layer) => {
    const npm = await realpath((await run('sh', ['-c', 'command -v npm'])).stdout.trim())
    const script = `
      node=$1 npm=$2 source=$3; shift 3
      mkdir -p usr/local/bin usr/local/etc usr/local/lib/node_modules home/admin
      cp "$node" usr/local/bin/node
      cp -R "\${npm%/bin/*}" usr/local/lib/node_modules/npm
      ln -s ../lib/node_modules/npm/bin/npm-cli.js usr/local/bin/npm
      printf 'offline=true\\nregistry=%s\\n' "$(npm config get registry)" > usr/local/etc/npmrc
      npm install --global --prefix scratch --cache root/.npm --ignore-scripts "$@"
      (cd "$source" && cp --parents package.json package-lock.json sdk/javascript/package.json "$OLDPWD/scratch")
      npm ci --prefix scratch --cache root/.npm --omit=dev --ignore-scripts
      rm -rf scratch
      cp -al root/.npm home/admin/
      chown -R 1000:1000 home/admin
      chmod 0700 root home/admin`
    await run('sh', ['-euc', script, 'sh', process.execPath, npm, packageRoot, ...tarballs], {
      ...BUILD,
      directory: layer,
    })
  })
}
