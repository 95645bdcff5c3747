// Copies the site's files into one folder, in the layout that VitePress expects.
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT, SITE_PATHS, STAGED } from './pages.js'

rmSync(STAGED, { recursive: true, force: true })
for (const [source, path] of [
  ...SITE_PATHS,
  ['src/console/icon.svg', 'icon.svg'],
  ['docs/site/node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js', 'mermaid.js'],
]) {
  cpSync(join(ROOT, source), join(STAGED, path.endsWith('.md') ? '' : 'public', path))
}
