// Draws a mermaid diagram in the browser. Only pages with a diagram load the library, from the site itself.
import mermaidUrl from "@mermaid-js/tiny/dist/mermaid.tiny.js?url";
import { useData } from "vitepress";
import { defineComponent, h, onMounted, ref, watch } from "vue";

/** The script of the library defines this global variable. */
declare const mermaid: {
  initialize(options: object): void;
  render(id: string, source: string): Promise<{ svg: string }>;
};

let loaded: Promise<unknown> | undefined;
let drawn = 0;

async function draw(source: string, dark: boolean): Promise<string> {
  loaded ??= new Promise((onload, onerror) => {
    document.head.append(Object.assign(document.createElement("script"), { src: mermaidUrl, onload, onerror }));
  });
  await loaded;
  mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true, theme: dark ? "dark" : "neutral" });
  drawn++;
  return (await mermaid.render(`diagram-${drawn}`, source)).svg;
}

export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData();
    const source = decodeURIComponent(props.source);
    const svg = ref("");
    const redraw = async () => {
      svg.value = await draw(source, isDark.value);
    };
    onMounted(redraw);
    watch(isDark, redraw);
    return () => {
      if (!svg.value) return h("pre", { class: "diagram" }, source);
      const width = /max-width: ([\d.]+px)/.exec(svg.value)?.[1];
      return h("div", { class: "diagram", tabindex: 0, style: { "--width": width }, innerHTML: svg.value });
    };
  },
});
