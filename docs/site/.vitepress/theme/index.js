import { onContentUpdated, useData, withBase } from 'vitepress'
// A web font that loads late moves the target of a link out of view.
import DefaultTheme from 'vitepress/theme-without-fonts'
import { watch } from 'vue'
import './style.css'

let mermaidLoaded
let diagramCount = 0

/** Replaces the source of each diagram with its picture. Only a page that has a diagram loads Mermaid. */
async function drawDiagrams(isDark) {
  const diagrams = document.querySelectorAll('main .diagram')
  if (diagrams.length === 0) return
  mermaidLoaded ??= new Promise((onload, onerror) => {
    const src = withBase('/mermaid.js')
    document.head.append(Object.assign(document.createElement('script'), { src, onload, onerror }))
  })
  await mermaidLoaded
  window.mermaid.initialize({ startOnLoad: false, theme: isDark ? 'dark' : 'neutral' })
  for (const diagram of diagrams) {
    diagram.dataset.source ??= diagram.textContent
    const { svg } = await window.mermaid.render(`diagram-${diagramCount++}`, diagram.dataset.source)
    // A picture is taller than its source. Keep the target of the URL in place.
    const target = document.getElementById(location.hash.slice(1))
    const top = target?.getBoundingClientRect().top
    diagram.innerHTML = svg
    if (target) window.scrollBy(0, target.getBoundingClientRect().top - top)
  }
}

export default {
  extends: DefaultTheme,
  setup() {
    const { isDark } = useData()
    onContentUpdated(() => drawDiagrams(isDark.value))
    watch(isDark, drawDiagrams)
  },
}
