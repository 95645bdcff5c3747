import { slug } from 'github-slugger'
import { githubMarkdown } from '../markdown.js'
import { BASE, OUTPUT, readIndex, SOURCE_URL, STAGED } from '../pages.js'
import { searchOptions } from '../search.js'

const { sidebar, summaries } = readIndex()

export default {
  title: 'Millrace',
  description: 'A Kafka-compatible broker with jobs, schedules, rate limits, webhooks, counters and locks',
  base: BASE,
  srcDir: STAGED,
  outDir: OUTPUT,
  cacheDir: 'dist/cache',
  metaChunk: true,
  // check-links.js also checks anchors and images.
  ignoreDeadLinks: true,
  head: [['link', { rel: 'icon', href: `${BASE}icon.svg` }]],
  markdown: { anchor: { slugify: slug }, attrs: { disable: true }, config: githubMarkdown },
  // The search index is one large chunk, which loads with the first search.
  vite: { build: { chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    logo: '/icon.svg',
    nav: [
      { text: 'Tutorial', link: '/getting-started' },
      { text: 'Install', link: '/install' },
      { text: 'All pages', link: '/contents' },
      { text: 'Changelog', link: '/changelog' },
    ],
    sidebar,
    outline: [2, 3],
    socialLinks: SOURCE_URL ? [{ icon: 'github', link: SOURCE_URL }] : [],
    search: { provider: 'local', options: searchOptions(summaries) },
  },
}
