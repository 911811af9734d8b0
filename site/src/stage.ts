// Copies the manual into the layout that VitePress expects, which has the same paths in each language.
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { attachmentUrl, type Manual, pageOf } from "./manual";

export function stage(manual: Manual, icon: string, directory: string) {
  rmSync(directory, { recursive: true, force: true });
  for (const topic of manual.topics) {
    for (const prefix of ["", "zh-CN/"] as const) {
      const file = join(directory, `${prefix}${topic.route}.md`);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, pageOf(topic, prefix).text, { flag: "wx" }); // fails if two pages have the same route
    }
  }
  for (const file of manual.attachments)
    cpSync(join(manual.root, file), join(directory, "public", attachmentUrl(file)));
  cpSync(icon, join(directory, "public", "icon.svg"));
}
