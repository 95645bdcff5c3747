// Checks each link, anchor, image and script in the built HTML. Does not request other sites.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Parser } from 'htmlparser2'
import { BASE, OUTPUT } from './pages.js'

const ORIGIN = 'https://site.invalid'
const anchorsByPath = new Map()
const links = []
for (const file of readdirSync(OUTPUT, { recursive: true })) {
  const anchors = new Set()
  anchorsByPath.set(BASE + file, anchors)
  if (!file.endsWith('.html')) continue
  new Parser({
    onattribute(name, value) {
      if (name === 'id') anchors.add(value)
      if (name === 'href' || name === 'src') links.push({ file, href: value })
    },
  }).end(readFileSync(join(OUTPUT, file), 'utf8'))
}

const broken = links.filter(({ file, href }) => {
  const { origin, pathname, hash } = new URL(href, ORIGIN + BASE + file)
  if (origin !== ORIGIN) return false
  const anchors = anchorsByPath.get(decodeURIComponent(pathname).replace(/\/$/, '/index.html'))
  return !anchors || (hash !== '' && !anchors.has(decodeURIComponent(hash.slice(1))))
})
for (const { file, href } of broken) console.error(`${file}: broken link to ${href}`)
console.log(`checked ${links.length} links, ${broken.length} broken`)
if (broken.length > 0 || links.length === 0) process.exitCode = 1
