#!/usr/bin/env bash
# Makes the package of Windows Installer that FILE.json describes (tests/standins/common/windows.py). It asks for a restart.
#
#   package.sh FILE
set -euo pipefail
package=$1
said() { jq -r ".$1" "$package.json"; }
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
puts=$(said puts) version=$(said DisplayVersion) code=$(said code) family=$(said family)
IFS=/ read -ra folders <<<"$(dirname "${puts#/}")"
echo "$version" >"$work/file"
cat >"$work/package.wxs" <<END
<Wix xmlns="http://schemas.microsoft.com/wix/2006/wi">
  <Product Id="${code//[\{\}]/}" UpgradeCode="$family" Name="$(said DisplayName)" Version="$version" Manufacturer="Stand-in" Language="1033">
    <Package InstallerVersion="200" Compressed="yes" InstallScope="perMachine"/>
    <Media Id="1" Cabinet="files.cab" EmbedCab="yes"/>
    <MajorUpgrade DowngradeErrorMessage="A later release is installed."/>
    <Directory Id="TARGETDIR" Name="SourceDir">
      $(for folder in "${folders[@]}"; do echo "<Directory Id=\"in_$folder\" Name=\"$folder\">"; done)
      <Component Id="Files" Guid="*"><File Id="File" Name="${puts##*/}" Source="file"/></Component>
      $(printf '</Directory>%.0s' "${folders[@]}")
    </Directory>
    <Feature Id="All" Level="1"><ComponentRef Id="Files"/></Feature>
  </Product>
</Wix>
END
(cd "$work" && wixl --arch x64 --output "$package" package.wxs)
msibuild "$package" -q "INSERT INTO \`InstallExecuteSequence\` (\`Action\`, \`Condition\`, \`Sequence\`) VALUES ('ScheduleReboot', 'NOT Installed', 6500)"
